package schema

import (
	"strings"
	"testing"

	"github.com/postrider/postrider/outbox"
)

func TestLayout_DefaultNamePrintsTheFilesUnchanged(t *testing.T) {
	for _, d := range outbox.Dialects() {
		want, err := files.ReadFile(string(d) + "/0001_outbox.sql")
		if err != nil {
			t.Fatal(err)
		}
		if got, err := (Layout{OutboxTable: "outbox_events", Payload: outbox.Bytes}).Print(d, Outbox); err != nil || !strings.HasPrefix(got, string(want)) {
			t.Errorf("%s: %v\n%s", d, err, got)
		}
	}
}

func TestLayout_InvalidNames(t *testing.T) {
	for name, d := range map[string]outbox.Dialect{
		"app.events": outbox.SQLite, "a.b.c": outbox.MySQL, "a;\nb": outbox.MySQL, "app.inbox_events": outbox.Postgres,
		strings.Repeat("é", 32): outbox.Postgres, strings.Repeat("a", 65): outbox.MariaDB,
	} {
		if (Layout{OutboxTable: name}).Validate(d) == nil {
			t.Errorf("%s accepted %q", d, name)
		}
	}
}
