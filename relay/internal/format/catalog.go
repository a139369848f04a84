package format

import (
	"bytes"
	"errors"
	"fmt"
	"strings"

	"github.com/postrider/postrider/internal/base/diagnosis"
	"github.com/postrider/postrider/payload/catalog"
	"github.com/postrider/postrider/payload/protect"
	"github.com/postrider/postrider/relay/internal/config"
	"github.com/postrider/postrider/relay/internal/event"
)

// Catalog loads catalog.dir. It returns nil if the key is not set.
func Catalog(cfg *config.Config) (*catalog.Catalog, error) {
	if cfg.Catalog.Dir == "" {
		return nil, nil
	}
	schemas, err := catalog.Load(cfg.Catalog.Dir)
	if err != nil {
		return nil, diagnosis.Usage.New("catalog.dir",
			fmt.Sprintf("cannot load the schemas in %q", cfg.Catalog.Dir)).Then(diagnosis.Message(err))
	}
	return schemas, nil
}

// validator applies the catalog. Its keys and rules may be nil.
type validator struct {
	schemas *catalog.Catalog
	keys    *protect.EncryptionKeys
	rules   *protect.Protector
}

func (v validator) validate(e *event.Event) *event.Failure {
	if !v.schemas.Has(e.Type) {
		return nil
	}
	payload, decryptErr := v.plaintext(e)
	err := v.schemas.Validate(e.Type, payload)
	if err == nil {
		return nil
	}
	hint := "fix the row, or fix the schema and restart the relay"
	if invalid, ok := errors.AsType[*catalog.ValidationError](err); ok {
		// Only this rule takes a name from the payload instead of the schema.
		if invalid.Rule == "additionalProperties" && (!bytes.Equal(payload, e.Payload) || v.rules != nil && v.rules.Covers(e.Type, invalid.Path)) {
			invalid.Path = invalid.Path[:strings.LastIndexByte(invalid.Path, '.')+1] + "*"
		}
		if decryptErr != nil && invalid.Rule != "payload" {
			err = fmt.Errorf("cannot validate encrypted fields (%w); as stored: %w", decryptErr, err)
			hint = "set protect.encryption_key_file to the writer's keys and restart the relay, or fix the row"
		}
	}
	return &event.Failure{Class: event.ClassPermanent, Code: "PAYLOAD_INVALID", Text: err.Error(),
		Hint: diagnosis.Say(hint + ", then run ").Run("postrider events retry EVENT_ID")}
}

// plaintext restores the fields that the writer encrypted. With an error it returns the stored payload, which a
// schema that does not describe those fields still accepts.
func (v validator) plaintext(e *event.Event) ([]byte, error) {
	if !bytes.Contains(e.Payload, []byte(`"$encrypted"`)) {
		return e.Payload, nil
	}
	if v.keys == nil {
		return e.Payload, errors.New("protect.encryption_key_file is not set")
	}
	payload, err := v.keys.Decrypt(e.ID, e.Payload)
	if err != nil {
		return e.Payload, err
	}
	return payload, nil
}

// CatalogProblems reports each broken schema as a problem of the configuration.
func CatalogProblems(l *config.Loaded) (problems config.Problems) {
	_, err := Catalog(&l.Config)
	if e := diagnosis.As(err); e != nil {
		for reason := range strings.SplitSeq(e.Fix.String(), "\n") {
			problems = append(problems, config.ProblemAt(l.Origin(e.Thing), e.Thing, reason, nil))
		}
	}
	return problems
}

// CatalogNotices names the misspelled keywords of the schemas. CatalogProblems reports a catalog that does not load.
func CatalogNotices(cfg *config.Config) (notices []string) {
	if cfg.Catalog.Dir == "" {
		return nil
	}
	schemas, _ := catalog.LoadSchemas(cfg.Catalog.Dir)
	for _, misspelling := range schemas.Misspellings() {
		notices = append(notices, "catalog.dir: "+misspelling)
	}
	return notices
}
