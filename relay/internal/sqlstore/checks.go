package sqlstore

import (
	"fmt"
	"slices"
	"strings"

	"github.com/postrider/postrider/relay"
)

// Checks holds the start-up checks that apply to every database. A remedy has the form
// "explanation: STATEMENT; STATEMENT; then set key: value, key: value", and tests execute it.
type Checks struct {
	Table    string // quoted
	Cols     *relay.Columns
	Options  relay.StoreOptions
	Columns  []TableColumn
	TimeType string // SQL type of a new time column

	Quote, Literal func(string) string
	Text           func(column string) string // the column cast to text
	Exists         func(query string) (bool, error)
	KeepTimes      string // appended to the assignments of a recommended UPDATE
}

// TableColumn is a readable column of the table, mapped or not.
type TableColumn struct {
	Name     string
	Nullable bool
}

func (c *Checks) deletes() bool { return c.Options.Table.AfterSend == "delete" }

func (c *Checks) hasRow(where string) (bool, error) {
	found, err := c.Exists("SELECT 1 FROM " + c.Table + " WHERE " + where + " LIMIT 1")
	if err != nil {
		return false, fmt.Errorf("check the rows of table %s: %w", c.Table, err)
	}
	return found, nil
}

// freeName returns a name for a new column.
func (c *Checks) freeName(name string) string {
	for slices.ContainsFunc(c.Columns, func(t TableColumn) bool { return strings.EqualFold(t.Name, name) }) {
		name = "relay_" + name
	}
	return name
}

// Mode refuses mappings and settings under which an event could be lost or sent again.
func (c *Checks) Mode(notices *[]string) error {
	switch {
	case c.Cols.Status == "":
	case c.Cols.NextRetryAt == "":
		return tableUsage(c.Table, "has a status column but no column for the next retry time", "map an existing column, or add one: "+c.addColumns(""))
	case c.Cols.RetryCount == "":
		return tableUsage(c.Table, "has a status column but no retry count column", "map an existing column, or add one: "+c.addColumns(""))
	default:
		return nil
	}
	column, sent, err := c.history()
	switch {
	case err != nil:
		return err
	case sent != "":
		fix := "stop the previous publisher and add a status column that marks those rows as sent: " + c.addColumns(sent)
		if statusName.MatchString(column) {
			fix = "set outbox.columns.status to that column and outbox.states to its values\nor " + fix
		} else if !sentFlagName.MatchString(column) {
			fix += " (if the column is set on insert, map it as created_at instead)"
		}
		return tableUsage(c.Table, fmt.Sprintf("has no status column mapped, so rows that column %q records as sent would be published again", column), fix)
	case !c.deletes():
		return tableUsage(c.Table, "has no status column to distinguish sent rows from new ones",
			"if no row has been published yet, set relay.after_send: delete, which publishes and deletes every row\n"+
				"otherwise add a status column, mark the published rows as sent and set outbox.columns.status")
	case c.Options.Claim == relay.ClaimRows:
		return tableUsage(c.Table, "has no status column to write a claim to", "set relay.claim: lanes")
	}
	*notices = append(*notices, "table "+c.Table+" has no status column: failed and dead events are remembered only while the relay runs")
	return nil
}

// addColumns is the remedy that adds the missing state columns. Rows that match sent get the sent status.
func (c *Checks) addColumns(sent string) string {
	var statements, settings []string
	add := func(field, definition string) string {
		name := c.freeName(field)
		statements = append(statements, fmt.Sprintf("ALTER TABLE %s ADD COLUMN %s %s", c.Table, name, definition))
		settings = append(settings, "outbox.columns."+field+": "+name)
		return name
	}
	if words := c.Options.Table.States; c.Cols.Status == "" {
		name := add("status", "VARCHAR(64) NOT NULL DEFAULT "+c.Literal(words.New))
		statements = append(statements, fmt.Sprintf("UPDATE %s SET %s = %s%s WHERE %s", c.Table, name, c.Literal(words.Sent), c.KeepTimes, sent))
	}
	if c.Cols.NextRetryAt == "" {
		add("next_retry_at", c.TimeType)
	}
	if c.Cols.RetryCount == "" {
		add("retry_count", "INTEGER NOT NULL DEFAULT 0")
	}
	return strings.Join(statements, "; ") + "; then set " + strings.Join(settings, ", ")
}

// States checks that the status column accepts each value that the relay writes. refusal is called for every
// configured value, and returns why the column rejects it, or "".
func (c *Checks) States(refusal func(state relay.State, value string) (string, error)) error {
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
			return tableUsage(c.Table, fmt.Sprintf("column %q does not allow %q: %s", c.Cols.Status, value, reason),
				"set outbox.states."+strings.ToLower(string(state))+" to the table's value for that state, or extend the column")
		}
	}
	return nil
}

// UnorderedID is the error for an id column that is not an integer. generated names an existing auto-increment
// column, if any. number returns the statements that add one, numbering the existing rows by a quoted column.
func (c *Checks) UnorderedID(idType, generated string, number func(column, orderBy string) string) error {
	column, fix := generated, "use the table's auto-increment column: set "
	if generated == "" {
		column = c.freeName("seq")
		orderBy, caveat := c.Cols.CreatedAt, " (publish the backlog first if events of one key share a creation time)"
		if orderBy == "" {
			orderBy, caveat = c.Cols.ID, ""
		}
		fix = "stop the writers and number the rows, which rewrites the table and locks it" + caveat + ": " +
			number(column, c.Quote(orderBy)) + "; then set "
	}
	fix += "outbox.columns.id: " + column
	if c.Cols.EventID == "" || c.Cols.EventID == c.Cols.ID {
		fix += ", outbox.columns.event_id: " + c.Cols.ID
	}
	if generated == "" && c.Cols.CreatedAt == "" {
		unsent := "TRUE"
		if c.Cols.Status != "" {
			unsent = c.Text(c.Cols.Status) + " <> " + c.Literal(c.Options.Table.States.Sent)
		}
		if backlog, err := c.hasRow(unsent); err != nil {
			return err
		} else if backlog {
			fix = "set outbox.columns.created_at to the column that records the backlog's order, or let the previous publisher finish the backlog; " +
				"then restart to get the statements that number the rows"
		}
	}
	return tableUsage(c.Table, fmt.Sprintf("id column %q is %s, which does not reflect insertion order", c.Cols.ID, idType), fix)
}

// Written lists the columns that marks and claims write.
func Written(c *relay.Columns) []string {
	return slices.DeleteFunc([]string{
		c.Status, c.RetryCount, c.NextRetryAt, c.LastError, c.UpdatedAt, c.SentAt, c.KafkaTopic, c.KafkaPartition, c.KafkaOffset,
	}, func(name string) bool { return name == "" })
}
