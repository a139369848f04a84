package encoder

import (
	"bytes"
	"fmt"
	"strings"

	"github.com/postrider/postrider/relay"
	"github.com/postrider/postrider/relay/catalog"
	"github.com/postrider/postrider/relay/config"
)

// Validator loads catalog.dir as an Encoder's Validate function, which is nil if the key is not set.
func Validator(cfg *config.Config) (func(*relay.Event) *relay.Failure, error) {
	if cfg.Catalog.Dir == "" {
		return nil, nil
	}
	schemas, err := catalog.Load(cfg.Catalog.Dir)
	if err != nil {
		return nil, &relay.SetupError{Kind: relay.SetupUsage, Thing: "catalog.dir",
			Reason: fmt.Sprintf("cannot load the schemas in %q", cfg.Catalog.Dir), Fix: err.Error()}
	}
	return func(e *relay.Event) *relay.Failure {
		err := schemas.Validate(e.Type, e.Payload)
		if err == nil {
			return nil
		}
		hint := "fix the row, or fix the schema and restart the relay"
		if bytes.Contains(e.Payload, []byte(`"$encrypted"`)) {
			hint = "set protect.encryption_key_file to the writer's keys, so that encrypted fields can be validated"
		}
		return &relay.Failure{Class: relay.ClassPermanent, Code: "PAYLOAD_INVALID", Text: err.Error(),
			Hint: hint + ", then run postrider events retry"}
	}, nil
}

// CatalogProblems reports each broken schema as a problem of the configuration.
func CatalogProblems(l *config.Loaded) (problems config.Problems) {
	_, err := Validator(&l.Config)
	if e := relay.AsSetup(err); e != nil {
		for reason := range strings.SplitSeq(e.Fix, "\n") {
			problems = append(problems, config.Problem{Where: l.Origin(e.Thing), Key: e.Thing, Reason: reason})
		}
	}
	return problems
}
