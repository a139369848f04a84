// Package unique finds outboxes that cannot run side by side, as far as their settings show.
package unique

import (
	"fmt"
	"path/filepath"
	"strings"

	"github.com/postrider/postrider/outbox"
	"github.com/postrider/postrider/relay/internal/source/db/dburl"
)

// Outbox is the settings that no two outboxes may share.
type Outbox struct {
	Label      string // says where it is configured
	Name       string
	URL        string // normalized
	Table      string
	Archives   bool
	ArchiveDir string
}

// Conflict is why an outbox was refused. Reason names both outboxes.
type Conflict struct {
	Key, Reason, Fix string
	Winner           string // the name of the earlier outbox
}

// Set is the outboxes accepted so far. The zero value is empty.
type Set struct{ owners map[[2]string]Outbox }

// Add accepts an outbox, or returns its conflict with an earlier one.
func (s *Set) Add(o Outbox) *Conflict {
	claims := []struct{ key, value, shared, fix string }{
		// Kafka refuses two topics whose names differ only in these characters.
		{"outbox.name", strings.ReplaceAll(o.Name, ".", "_"), "have the same name in Kafka", "give each outbox its own outbox.name; . and _ count as equal"},
		{"outbox.table", table(o), "use the same table", "remove one of them, or correct its database.url or outbox.table; if the schemas differ, name both"},
		// A restore reads a whole directory, and would put one outbox's events into another.
		{"retention.archive_dir", archiveDir(o), "use the same archive directory", "give each outbox its own; ${tenant} works in it"},
	}
	for _, c := range claims {
		if other, taken := s.owners[[2]string{c.key, c.value}]; taken && c.value != "" {
			return &Conflict{c.key, fmt.Sprintf("outboxes %q (%s) and %q (%s) %s", other.Name, other.Label, o.Name, o.Label, c.shared), c.fix, other.Name}
		}
	}
	if s.owners == nil {
		s.owners = map[[2]string]Outbox{}
	}
	for _, c := range claims {
		s.owners[[2]string{c.key, c.value}] = o
	}
	return nil
}

// SameTable reports whether the settings of two outboxes name one table.
func SameTable(a, b Outbox) bool { return table(a) != "" && table(a) == table(b) }

func table(o Outbox) string {
	parts, err := outbox.SplitTable(o.Table)
	if err != nil || o.URL == "" {
		return ""
	}
	server, database := dburl.Locate(o.URL)
	if len(parts) == 2 && dburl.Scope(o.URL) != o.URL { // the qualifier is a database
		database, parts = parts[0], parts[1:]
	}
	if len(parts) == 2 && parts[0] == "public" && !strings.Contains(o.URL, "search_path") {
		parts = parts[1:]
	}
	return fmt.Sprintf("%q %q %q", strings.ReplaceAll(server, "localhost:", "127.0.0.1:"), database, parts)
}

func archiveDir(o Outbox) (dir string) {
	if o.Archives {
		dir, _ = filepath.Abs(o.ArchiveDir) // empty if the working directory is gone
	}
	return dir
}
