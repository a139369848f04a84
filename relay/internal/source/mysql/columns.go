package mysql

import (
	"cmp"
	"context"
	"database/sql"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/postrider/postrider/internal/base/diagnosis"
	backend "github.com/postrider/postrider/relay/internal/source/db"
)

// checkAutoUpdates finds the columns for keepTimes. updated_at and unmapped columns are meant to change.
func (l *layout) checkAutoUpdates(ctx context.Context, db *sql.DB, s server) error {
	for _, name := range []string{l.cols.CreatedAt, l.cols.NextRetryAt, l.cols.SentAt} {
		if c, _ := l.catalog.column(name); !c.AutoUpdate || l.Options.ReadOnly || len(l.written()) == 0 {
			continue
		}
		_, err := db.ExecContext(ctx, fmt.Sprintf("UPDATE %s SET %[2]s = %[2]s WHERE 1 = 0", l.table, col(name)))
		switch {
		case err == nil:
			l.catalog.preserved = append(l.catalog.preserved, name)
		case number(err) == errNoColumnRight, number(err) == errNoTableRight:
			l.Diagnoses.Add(&diagnosis.Diagnosis{ID: diagnosis.TablePrivileges,
				Reason: fmt.Sprintf("column %q is ON UPDATE CURRENT_TIMESTAMP, and keeping its value needs a privilege", name),
				Lead:   ": ", Fix: diagnosis.SQL(fmt.Sprintf("GRANT UPDATE (%s) ON %s TO %s", col(name), l.table, s.user))})
		default:
			return fmt.Errorf("check write access to %s: %w", l.table, err)
		}
	}
	return nil
}

// keepTimes extends the assignments of an UPDATE so that ON UPDATE CURRENT_TIMESTAMP does not overwrite
// a time that the relay reads. Assigning a column to itself turns the automatic update off.
func (l *layout) keepTimes(sets string) string {
	for _, name := range l.catalog.preserved {
		if c := col(name); !strings.Contains(sets, c+" = ") {
			sets += ", " + c + " = " + c
		}
	}
	return sets
}

// losslessCharsets hold all of Unicode. Binary and JSON columns have no character set.
var losslessCharsets = []string{"", "binary", "utf8mb4", "utf16", "utf16le", "utf32", "gb18030"}

// checkCharsets warns of published columns in which a non-strict writer stores "?" for some characters.
func (l *layout) checkCharsets(ctx context.Context, db *sql.DB) {
	bodies := []string{l.cols.Payload, l.cols.Headers}
	names := []string{l.cols.MessageKey, l.cols.AggregateID, l.cols.AggregateType, l.cols.EventType}
	for _, c := range l.catalog.columns {
		// ASCII is a deliberate choice for identifiers.
		atRisk := slices.Contains(bodies, c.Name) || slices.Contains(names, c.Name) && c.Charset != "ascii"
		if atRisk && slices.Contains(textTypes, c.Type) && !slices.Contains(losslessCharsets, c.Charset) {
			cause := fmt.Sprintf(`column %q has character set %s: a writer without strict sql_mode stores "?" for characters `+
				"outside it, such as emoji; convert it to utf8mb4", c.Name, c.Charset)
			if convert := l.convertColumn(ctx, db, c); convert != nil {
				l.Diagnoses.Add(&diagnosis.Diagnosis{ID: diagnosis.TableWarning, Reason: cause, Fix: convert})
			} else {
				l.Diagnoses.Warn(cause)
			}
		}
	}
}

// widerText has room for the converted values. These types are limited in bytes, and a non-strict ALTER truncates.
var widerText = map[string]string{"tinytext": "text", "text": "mediumtext", "mediumtext": "longtext"}

// convertColumn returns the statement to run, unless the user may not see the column's
// definition. MODIFY drops every attribute that it does not repeat.
func (l *layout) convertColumn(ctx context.Context, db *sql.DB, c column) diagnosis.Text {
	var name, create string
	if db.QueryRowContext(ctx, "SHOW CREATE TABLE "+l.table).Scan(&name, &create) != nil {
		return nil
	}
	head := col(c.Name) + " " + c.FullType
	attributes := regexp.MustCompile(`(?m)^ +` + regexp.QuoteMeta(head) + `(?: CHARACTER SET \w+)?(?: COLLATE \w+)?(.*?),?$`).FindStringSubmatch(create)
	if attributes == nil {
		return nil
	}
	head = col(c.Name) + " " + cmp.Or(widerText[c.FullType], c.FullType)
	if head += " CHARACTER SET utf8mb4"; !c.anyCase {
		head += " COLLATE utf8mb4_bin"
	}
	return diagnosis.Say(backend.BlocksWriters).SQL("ALTER TABLE " + l.table + " MODIFY " + head + attributes[1])
}
