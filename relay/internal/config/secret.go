package config

import (
	"fmt"

	"github.com/postrider/postrider/relay/internal/text/secret"
)

const masked = "********"

// Secret is text that cannot be printed: every way of formatting, encoding or logging it gives
// asterisks. Reveal is the only way to its value. The zero Secret is empty.
type Secret struct {
	hidden
	file string // where the value was read from, if from a _FILE variable

	properties *propertiesFile // or from kafka_properties_file
}

// hidden gives Secret the methods Reveal, Empty, String, Format, MarshalJSON, MarshalText and LogValue.
type hidden = secret.Secret

// NewSecret wraps a value.
func NewSecret(value string) Secret { return Secret{hidden: secret.New(value)} }

// GoString hides the value from %#v.
func (s Secret) GoString() string { return fmt.Sprintf("config.Secret(%q)", s.String()) }

// MarshalYAML hides the value.
func (s Secret) MarshalYAML() (any, error) { return s.String(), nil }

// Properties are client properties by name. Any of them may hold a secret, so all are Secrets.
type Properties map[string]Secret

// Reveal returns the properties in clear, for the client that takes them. Never nil.
func (p Properties) Reveal() map[string]string {
	m := make(map[string]string, len(p))
	for name, value := range p {
		m[name] = value.Reveal()
	}
	return m
}
