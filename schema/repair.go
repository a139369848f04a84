package schema

import (
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/postrider/postrider/outbox"
)

// incomplete builds the error with the statements that add the columns again as the files define them.
// Where a row cannot get such a column afterwards there is no statement: any would leave writers without a table.
func incomplete(d outbox.Dialect, steps []step, table string, missing []string) *IncompleteError {
	e := &IncompleteError{Table: table, Missing: missing}
	var indexes []string
	for _, column := range missing {
		definition := definitionOf(steps, table, column)
		if !addable(d, definition) {
			e.Fix = []string{"restore column " + column + " from a backup, or save the rows, drop the table, " +
				"run postrider schema apply and insert them again"}
			return e
		}
		e.Fix = append(e.Fix, fmt.Sprintf("ALTER TABLE %s ADD COLUMN %s %s", table, column, definition))
		indexes = append(indexes, indexesOf(steps, table, column)...)
	}
	if slices.Contains(missing, "status") && !slices.Contains(missing, "sent_at") { // its default would republish the history
		e.Fix = append(e.Fix, fmt.Sprintf("UPDATE %s SET status = 'SENT' WHERE sent_at IS NOT NULL", table))
	}
	e.Fix = append(e.Fix, indexes...)
	return e
}

// definitionOf returns type and constraints of a column as the files have them, on one line.
func definitionOf(steps []step, table, column string) string {
	start := regexp.MustCompile(`^    ` + column + `\s+(.*)`)
	for _, statement := range statementsWith(steps, "CREATE TABLE IF NOT EXISTS "+table+" (") {
		definition := ""
		for line := range strings.Lines(statement) {
			line, _, _ = strings.Cut(line, " --")
			line = strings.TrimRight(line, " \n")
			found := start.FindStringSubmatch(line)
			switch {
			case definition != "" && strings.HasPrefix(line, ")"):
				return definition
			case definition != "":
				definition += " " + strings.TrimSpace(line)
			case found != nil:
				definition = found[1]
			}
			if whole, ended := strings.CutSuffix(definition, ","); ended {
				return strings.TrimSpace(whole)
			}
		}
	}
	return ""
}

// addable says whether a table with rows takes the column.
func addable(d outbox.Dialect, definition string) bool {
	_, byDefault, hasDefault := strings.Cut(definition, "DEFAULT ")
	switch {
	case definition == "", strings.Contains(definition, "PRIMARY KEY"), strings.Contains(definition, "AUTO_INCREMENT"):
		return false
	case d == outbox.SQLite && strings.HasPrefix(byDefault, "("):
		return false // SQLite wants a constant there
	default:
		return hasDefault || !strings.Contains(definition, "NOT NULL")
	}
}

// indexesOf returns the statements of the indexes that were lost with a column.
func indexesOf(steps []step, table, column string) (indexes []string) {
	for _, statement := range statementsWith(steps, "CREATE INDEX IF NOT EXISTS ") {
		line := strings.Join(strings.Fields(statement), " ")
		if strings.Contains(line, " ON "+table+" ") && strings.Contains(line, column) {
			indexes = append(indexes, line)
		}
	}
	return indexes
}

func statementsWith(steps []step, beginning string) (all []string) {
	for _, s := range steps {
		for _, statement := range s.statements() {
			if strings.HasPrefix(statement, beginning) {
				all = append(all, statement)
			}
		}
	}
	return all
}
