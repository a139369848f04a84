package registry

import (
	"fmt"
	"slices"
	"strings"
	"sync"

	"github.com/twmb/avro"
	"github.com/twmb/franz-go/pkg/sr"

	"github.com/postrider/postrider/relay/internal/format/avrojson"
)

// schema is a registered schema, compiled on first use. The client's own type would drop the encoding rules.
type schema struct {
	ID         int                  `json:"id"`
	Subject    string               `json:"subject"` // A registry may answer from another context, as for an alias.
	Version    int                  `json:"version"`
	Text       string               `json:"schema"`
	Type       sr.SchemaType        `json:"schemaType"`
	References []sr.SchemaReference `json:"references"`
	RuleSet    struct {
		Domain   []rule `json:"domainRules"`
		Encoding []rule `json:"encodingRules"`
	} `json:"ruleSet"`

	referenced []reference
	avro       func() (*avrojson.Schema, error)
	json       func() (*jsonSchema, error)
	shape      func() string // empty if the schema is not Avro
}

// reference is a schema that another one names.
type reference struct{ name, text string }

// rule is part of a data contract.
type rule struct {
	Name, Type, Mode string
	Disabled         bool
}

func newSchema() *schema {
	s := new(schema)
	s.avro, s.json = sync.OnceValues(s.compileAvro), sync.OnceValues(s.compileJSON)
	s.shape = sync.OnceValue(func() string {
		parsed, err := avro.Parse(s.Text)
		if err != nil {
			return ""
		}
		return shape(parsed.Root())
	})
	return s
}

// writeRule names a rule that producers must run, if there is one. An unknown mode counts as such.
func (s *schema) writeRule() string {
	for _, r := range slices.Concat(s.RuleSet.Domain, s.RuleSet.Encoding) {
		if !r.Disabled && !strings.EqualFold(r.Mode, "READ") {
			return fmt.Sprintf("%.100q of type %.40q", r.Name, r.Type)
		}
	}
	return ""
}

func (s *schema) compileAvro() (*avrojson.Schema, error) {
	if s.Type != sr.TypeAvro {
		return nil, fmt.Errorf("its type is %s", s.Type)
	}
	var texts []string
	for _, ref := range s.referenced {
		texts = append(texts, ref.text)
	}
	return avrojson.Parse(append(texts, s.Text)...)
}

func (s *schema) compileJSON() (*jsonSchema, error) {
	// Some registries report no type, which reads as Avro.
	if s.Type == sr.TypeProtobuf || strings.HasPrefix(s.shape(), "{") {
		return nil, fmt.Errorf("its type is %s", s.Type)
	}
	return compileJSONSchema(s.Text, s.referenced)
}

// compile says why the schema is not a usable one of this kind, if it is not.
func (s *schema) compile(kind sr.SchemaType) (err error) {
	if kind == sr.TypeJSON {
		_, err = s.json()
	} else {
		_, err = s.avro()
	}
	return err
}
