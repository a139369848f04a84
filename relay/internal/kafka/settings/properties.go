// Package settings turns Kafka client properties, under the names that the Java client and librdkafka use, into a checked
// Config and into options for the client library. It reads key and token files, but opens no connection to a broker and
// starts no goroutine. A secret never appears in an error, a notice or a printed Config.
package settings

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/postrider/postrider/internal/base/diagnosis"
	"github.com/postrider/postrider/relay/internal/text/javaprops"
	"github.com/postrider/postrider/relay/internal/text/secret"
	"github.com/postrider/postrider/relay/internal/text/spelling"
)

const defaultIdleTimeout = 9 * time.Minute

// Config is a checked set of client properties. The zero value names no broker.
type Config struct {
	Seeds          []string // bootstrap.servers
	ClientID       string
	Compression    string
	Protocol       string // security.protocol
	Mechanism      string // sasl.mechanism; empty without SASL
	InstanceID     string // group.instance.id
	MaxRequestSize int    // 0 if it is not set
	BufferMemory   int64

	RequestTimeout        time.Duration
	RequestTimeoutSet     bool
	DialTimeout           time.Duration
	IdleTimeout           time.Duration // 0 if it is not set
	SendBuffer            int           // 0 leaves the size to the operating system
	ReceiveBuffer         int
	TransactionTimeout    time.Duration
	TransactionTimeoutSet bool
	ConsumerProtocol      bool // group.protocol: consumer (KIP-848)

	levels          map[string]int // compression.*.level by codec
	retryBackoff    time.Duration
	retryBackoffMax time.Duration
	metadataMaxAge  time.Duration
	telemetry       bool

	tls      tlsSettings
	sasl     saslSettings
	reloaded func() *Config // set by WithReload
}

// Secret is a password, key or token.
type Secret = secret.Secret

// Notice is a property that was accepted but has no effect or was adjusted, with the reason.
type Notice struct {
	Property string
	Text     string
}

// String is one line.
func (n Notice) String() string { return n.Property + ": " + n.Text }

// Parse reads the Java client's property names. It reports every problem at once, in the order of the
// names; the Config is usable when there is none. Files that properties name (keys, certificates,
// tokens) are read to check them.
func Parse(props map[string]string) (Config, diagnosis.List, []Notice) {
	p := parser{given: props, cfg: defaultConfig()}
	for _, name := range slices.Sorted(maps.Keys(props)) {
		p.property(name, strings.TrimSpace(props[name]))
	}
	p.finish()
	slices.SortStableFunc(p.problems, func(a, b *diagnosis.Diagnosis) int { return strings.Compare(a.Thing, b.Thing) })
	return p.cfg, p.problems, p.notices
}

func defaultConfig() Config {
	return Config{
		ClientID:        "postrider",
		Compression:     "none",
		Protocol:        "PLAINTEXT",
		BufferMemory:    32 << 20,
		RequestTimeout:  20 * time.Second,
		DialTimeout:     5 * time.Second,
		retryBackoff:    100 * time.Millisecond,
		retryBackoffMax: time.Second,
		metadataMaxAge:  5 * time.Minute,
		tls:             tlsSettings{verifyHost: true},

		TransactionTimeout: DefaultTransactionTimeout,
	}
}

// parser is one call of Parse.
type parser struct {
	given    map[string]string
	cfg      Config
	problems diagnosis.List
	notices  []Notice
}

func (p *parser) problem(property, reason, fix string) {
	p.problems = append(p.problems, &diagnosis.Diagnosis{Thing: property, Reason: reason, Fix: diagnosis.Say(fix)})
}

// property handles one name. Values of secrets reach nothing but the Config.
func (p *parser) property(name, value string) {
	prop, known := propertiesByName[name]
	switch {
	case !known:
		p.unknown(name)
	case prop.Kind == Refused:
		p.problem(name, prop.Doc, prop.fix)
	case prop.Kind == NoEffect:
		p.notices = append(p.notices, Notice{Property: name, Text: prop.Doc})
	default:
		if prop.Secret {
			value = p.given[name] // spaces belong to a secret
		}
		err := prop.set(&p.cfg, value)
		if _, adjusted := errors.AsType[adjustment](err); adjusted {
			p.notices = append(p.notices, Notice{Property: name, Text: err.Error()})
		} else if err != nil {
			p.problem(name, err.Error(), "")
		}
	}
}

func (p *parser) unknown(name string) {
	if slices.ContainsFunc(pluginPrefixes, func(prefix string) bool { return strings.HasPrefix(name, prefix) }) {
		if text := registryNotice(name, strings.TrimSpace(p.given[name])); text != "" {
			p.notices = append(p.notices, Notice{Property: name, Text: text})
		}
		return
	}
	names := slices.Sorted(maps.Keys(propertiesByName))
	if near := spelling.Nearest(name, names); near != "" {
		p.problem(name, "is not a Kafka client property", fmt.Sprintf("did you mean %s?", near))
		return
	}
	p.problem(name, "is not a Kafka client property", javaprops.UnrelatedKeyFix)
}

// finish checks the properties that depend on each other.
func (p *parser) finish() {
	if len(p.cfg.Seeds) == 0 && p.given["bootstrap.servers"] == "" {
		p.problem("bootstrap.servers", "is missing", "list at least one broker as host:port")
	}
	if p.cfg.retryBackoff > p.cfg.retryBackoffMax {
		p.cfg.retryBackoffMax = p.cfg.retryBackoff
	}
	p.finishTLS()
	p.finishSASL()
}

// Kind says what becomes of a property.
type Kind string

// The kinds of properties.
const (
	Applied  Kind = "applied"   // takes effect
	NoEffect Kind = "no effect" // accepted, with a notice that says why it changes nothing
	Refused  Kind = "refused"   // a problem, with the reason
)

// Property describes one known name.
type Property struct {
	Name    string
	Kind    Kind
	Default string // as text; empty for none
	Doc     string // what it does, why it has no effect, or why it is refused
	Secret  bool   // its value must never be shown

	set func(*Config, string) error // Applied only
	fix string                      // Refused only: the next step
}

// Properties lists every known name in alphabetical order.
func Properties() []Property {
	return slices.SortedFunc(maps.Values(propertiesByName), func(a, b Property) int {
		return strings.Compare(a.Name, b.Name)
	})
}

// IsSecret reports whether the value of a property must not be shown. It is true for names that are
// not known too: a misspelt password is still a password.
func IsSecret(name string) bool {
	prop, known := propertiesByName[name]
	return !known || prop.Secret
}
