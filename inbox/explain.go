package inbox

import (
	"fmt"
	"slices"
	"strings"

	"github.com/postrider/postrider/internal/base/diagnosis"
	"github.com/postrider/postrider/internal/base/pgerror"
	"github.com/postrider/postrider/internal/base/sqlitebusy"
	"github.com/postrider/postrider/outbox"
)

// explain adds the next step to an error of the database that a person ends: one of the tables is not there, or the
// statement is written for another database. Drivers' errors are known by their methods and texts: none is imported.
func explain(d outbox.Dialect, err error, tables ...string) error {
	text := err.Error()
	catalog := strings.Contains(text, "information_schema") || strings.Contains(text, "pg_catalog")
	missing := isOne(err, "42P01", "Error 1146", "no such table")
	if isOne(err, "42601", "Error 1064", "syntax error", "unrecognized token", "missing named argument") || missing && catalog {
		return fmt.Errorf("%w; the statement is written for %s: check that the dialect matches the database", err, d)
	}
	for _, name := range tables {
		parts, invalid := outbox.SplitTable(name)
		if invalid != nil || !missing || !strings.Contains(text, parts[len(parts)-1]) {
			continue
		}
		if slices.Contains([]string{ownTable, ownHorizon, ownMarks}, parts[len(parts)-1]) {
			return &diagnosis.Diagnosis{Reason: err.Error(), Err: err,
				Fix: diagnosis.Say("qualify its name if it is in another schema, or, for a new consumer, create it with ").Run("postrider schema apply --only inbox")}
		}
		return fmt.Errorf("%w; configure the name of the existing table, or, for a new consumer, create it", err)
	}
	return pgerror.Explain(sqlitebusy.Explain(err))
}

// isOne reports whether an error is of PostgreSQL and has this SQLSTATE or, of another database, one of these texts.
func isOne(err error, state string, texts ...string) bool {
	if code := pgerror.Of(err).Code; code != "" {
		return code == state
	}
	return slices.ContainsFunc(texts, func(text string) bool { return strings.Contains(err.Error(), text) })
}

func (b *Inbox) explain(err error) error {
	return explain(b.table.dialect, err, b.table.name, b.horizon.name)
}
