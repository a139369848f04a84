package sqlstore

import (
	"fmt"
	"slices"
	"strings"

	"github.com/postrider/postrider/relay"
	"github.com/postrider/postrider/relay/internal/db"
	"github.com/postrider/postrider/relay/internal/ops/preflight"
	"github.com/postrider/postrider/relay/internal/table/mapping"
)

// Checks holds the start-up checks that apply to every database.
type Checks struct {
	Table   string // quoted
	Cols    *relay.Columns
	Options relay.StoreOptions
	Columns []db.Column // mapped or not

	Text   func(column string) string // the column cast to text
	Exists func(query string) (bool, error)
	Denied func(error) bool // reports a missing privilege; nil if all Columns are readable
}

func (c *Checks) deletes() bool { return c.Options.Table.AfterSend == "delete" }

func (c *Checks) hasRow(where string) (bool, error) {
	found, err := c.Exists("SELECT 1 FROM " + c.Table + " WHERE " + where + " LIMIT 1")
	if err != nil {
		return false, fmt.Errorf("check the rows of table %s: %w", c.Table, err)
	}
	return found, nil
}

// unsupported is seen only by programs that open a database's store directly.
func (c *Checks) unsupported(reason string) error {
	return tableUsage(c.Table, reason, "open the table with app.OpenStore, which supports this")
}

// Mode refuses mappings and settings under which an event could be lost or sent again.
func (c *Checks) Mode(notices *[]string) error {
	switch t := c.Options.Table; {
	case t.OrderBy != "" || t.Where != "" || t.OnSent != "" || t.ExtraColumns != "" || c.Cols.ContentType != "":
		return c.unsupported("is mapped with an order, a row filter, extra columns or a content type")
	case c.Cols.Status == "" && c.Cols.SentAt != "" && !c.deletes():
		return c.unsupported(fmt.Sprintf("has no status column, and marks sent rows only in column %q", c.Cols.SentAt))
	case c.Cols.Status == "":
	case c.Cols.NextRetryAt == "":
		return c.unsupported("has a status column but no column for the next retry time")
	case c.Cols.RetryCount == "":
		return c.unsupported("has a status column but no retry count column")
	case mapping.Listed(t):
		*notices = append(*notices, fmt.Sprintf("outbox.states.new is read as the text %q; to read it as a list or as SQL NULL, "+
			"run postrider schema apply and grant the relay access to the companion table", t.States.New))
		return nil
	default:
		return nil
	}
	column, err := c.SentColumn()
	switch {
	case err != nil:
		return err
	case column != "":
		fix := "set outbox.columns.sent_at: " + column + ", relay.after_send: mark (if the column is set on insert, map it as created_at instead)"
		if statusName.MatchString(column) || sentFlagName.MatchString(column) {
			fix = "set outbox.columns.status: " + column + ", and outbox.states to its values\nor generate a mapping: postrider config init FILE --from-table NAME"
		}
		return tableUsage(c.Table, fmt.Sprintf("has no status column mapped, so rows that column %q records as sent would be published again", column), fix)
	case !c.deletes():
		return tableUsage(c.Table, "has no status column to distinguish sent rows from new ones",
			"set outbox.columns.status or outbox.columns.sent_at\n"+
				"or, if no row has been published yet, set relay.after_send: delete, which publishes and deletes every row")
	case c.Options.Claim == relay.ClaimRows:
		return tableUsage(c.Table, "has no status column to write a claim to", "set relay.claim: lanes")
	}
	*notices = append(*notices, "table "+c.Table+" has no status column: failed and dead events are remembered only while the relay runs, "+
		"until you run postrider schema apply and grant the relay access to the companion table")
	return nil
}

// States checks that the status column accepts each value that the relay writes. refusal is called for every
// configured value, and returns why the column rejects it, or "".
func (c *Checks) States(refusal func(state relay.State, value string) (string, error)) (problems error) {
	if c.Cols.Status == "" {
		return nil
	}
	for _, state := range []relay.State{relay.StateNew, relay.StateSending, relay.StateSent, relay.StateFailed, relay.StateDead} {
		value, reason := Word(c.Options.Table.States, state), "the value is empty"
		if value != "" {
			var err error
			if reason, err = refusal(state, value); err != nil {
				return fmt.Errorf("check the status values of table %s: %w", c.Table, err)
			}
		}
		unused := state == relay.StateSent && c.deletes() || state == relay.StateSending && c.Options.Claim != relay.ClaimRows
		if reason != "" && !unused {
			problems = preflight.Join(problems, tableUsage(c.Table, fmt.Sprintf("column %q does not allow %q: %s", c.Cols.Status, value, reason),
				"set outbox.states."+strings.ToLower(string(state))+" to the table's value for that state, or extend the column"))
		}
	}
	return problems
}

// UnorderedID is the error for an id column that is not an integer.
func (c *Checks) UnorderedID(idType string) error {
	return c.unsupported(fmt.Sprintf("id column %q is %s, which does not reflect insertion order", c.Cols.ID, idType))
}

// Written lists the columns that marks and claims write.
func Written(c *relay.Columns) []string {
	return slices.DeleteFunc([]string{
		c.Status, c.RetryCount, c.NextRetryAt, c.LastError, c.UpdatedAt, c.SentAt, c.KafkaTopic, c.KafkaPartition, c.KafkaOffset,
	}, func(name string) bool { return name == "" })
}
