// Package starter writes the short configuration file of config init.
package starter

import (
	"fmt"
	"strings"

	"github.com/postrider/postrider/relay/internal/config"
	"github.com/postrider/postrider/relay/internal/text/credential"
)

// File returns the settings of an annotated file, as config.Template writes it, without the keys that are commented
// out there. It adds outbox.name at its default, so that both files load to the same configuration.
func File(annotated string) (string, error) {
	l, err := config.Load(config.Options{File: "-", Stdin: strings.NewReader(annotated)})
	if err != nil {
		return "", err
	}
	isSet := func(key string) bool { return l.Origin(key).Line > 0 }
	var b strings.Builder
	fmt.Fprintf(&b, `# Postrider configuration. To see every key, run: postrider config init --annotated

database:
  # postgres://, mysql://, mariadb:// or sqlite:file.db. Put the password in POSTRIDER_DATABASE_PASSWORD.
  url: %s

# Client properties, named as in Kafka's Java client.
kafka:
  bootstrap.servers: localhost:9092

outbox:
  # Each outbox on a Kafka cluster needs its own name, which all its relays share.
  # Choose it before the first run, because the relays keep their progress under it.
  name: %s
  # The table's layout.
  preset: %s
`, l.DatabaseURL(), l.Outbox.Name, l.Outbox.Preset)
	if o := l.Outbox; isSet("outbox.table") {
		fmt.Fprintf(&b, "  table: %s\n  columns:\n    id: %s\n    payload: %s\n    sent_at: %s\n", o.Table, o.Columns.ID, o.Columns.Payload, o.Columns.SentAt)
	}
	off := "#"
	if isSet("topic") {
		off = ""
	}
	fmt.Fprintf(&b, `
# The topic of events whose row names none.
%stopic: %q

record:
  headers:
    # Credentials such as authorization and api_key are never published. These names may be credentials too.
    deny: %s
`, off, l.Topic, credential.YAML())
	return b.String(), nil
}
