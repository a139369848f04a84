package inbox

import (
	"errors"
	"fmt"
	"slices"

	"github.com/postrider/postrider/outbox"
)

// Columns gives the table's own names. Empty means the product's own name.
type Columns struct {
	ConsumerGroup string // consumer_group
	EventID       string // event_id
	ProcessedAt   string // processed_at; only Prune looks at it

	// EventDay is a DATE column that is the third of the unique key, so that the table can be partitioned by
	// it: the day in UTC of the event's id, which must be a UUID of version 7, as outbox.NewID makes. Other
	// ids are refused with ErrEventID. DayTable gives such a table and KeepDays its partitions. Not on SQLite,
	// nor with EventIDAlone. Defaults to none.
	EventDay string
}

// The product's own tables.
const (
	ownTable   = "inbox_events"
	ownHorizon = "inbox_horizon"
	ownMarks   = "inbox_watermarks"
)

// Options describe the inbox table. The zero value is the product's own table, inbox_events.
// ArticlePostgres and ArticleMySQL return the options of known tables.
type Options struct {
	// Table is the table's name, read as outbox.Dialect.QuoteTable does. Defaults to inbox_events.
	Table string

	// Columns maps what is filled to the table's columns.
	Columns Columns

	// Set fills further columns with SQL expressions, which the database evaluates:
	// {"consumed_at": "NOW()"}. Column names are quoted, expressions are pasted as they are: never
	// build one from input. Nil: no further columns.
	Set map[string]string

	// MaxEventIDLength is the id column's limit in characters. A longer id is refused, since a
	// database that cuts it would take two events for one. Defaults to 255.
	MaxEventIDLength int

	// MaxGroupLength is the group column's limit in characters. Defaults to 255.
	MaxGroupLength int

	// EventIDAlone says that the table's unique key is the event id without the group, as in the
	// table of ArticlePostgres. Such a table serves one group only: Once notices an event that another
	// group took and returns ErrForeignGroup instead of hiding it. PostgreSQL only. Defaults to false:
	// the key is group and event id, in any order.
	EventIDAlone bool

	// HorizonTable is the table in which Prune notes what is gone, read as outbox.Dialect.QuoteTable does, with
	// the columns of the product's own. Defaults to inbox_horizon in the schema of the inbox table when that
	// is called inbox_events, else to none: then Prune deletes nothing.
	HorizonTable string

	// ApplyBeforeHorizon lets records from before the horizon pass for new ones, where a handler can stand
	// repetitions of old events. Defaults to false: they are refused with ErrBeforeHorizon.
	ApplyBeforeHorizon bool
}

// ArticlePostgres returns the options for the processed_events table that many PostgreSQL services
// copied from one another. Its primary key is event_id alone, so it serves one consumer group.
func ArticlePostgres() Options {
	return Options{Table: "processed_events", MaxEventIDLength: 64, MaxGroupLength: 128, EventIDAlone: true}
}

// ArticleMySQL returns the options for the consumed_event table of many MySQL services, which is
// unique over event_id and consumer_name. The database's clock fills consumed_at.
func ArticleMySQL() Options {
	return Options{
		Table:            "consumed_event",
		Columns:          Columns{ConsumerGroup: "consumer_name", ProcessedAt: "consumed_at"},
		Set:              map[string]string{"consumed_at": "NOW()"},
		MaxEventIDLength: 64, MaxGroupLength: 128,
	}
}

func (o Options) withDefaults() Options {
	if o.Table == "" {
		o.Table = ownTable
	}
	if o.Columns.ConsumerGroup == "" {
		o.Columns.ConsumerGroup = "consumer_group"
	}
	if o.Columns.EventID == "" {
		o.Columns.EventID = "event_id"
	}
	if o.Columns.ProcessedAt == "" {
		o.Columns.ProcessedAt = "processed_at"
	}
	if o.HorizonTable == "" {
		o.HorizonTable = horizonBeside(o.Table)
	}
	if o.MaxEventIDLength == 0 {
		o.MaxEventIDLength = 255
	}
	if o.MaxGroupLength == 0 {
		o.MaxGroupLength = 255
	}
	return o
}

// check reports everything that is wrong with options whose defaults are filled in.
func (o Options) check(d outbox.Dialect, group string) error {
	var errs []error
	if !slices.Contains(outbox.Dialects(), d) {
		_, err := outbox.ParseDialect(string(d))
		errs = append(errs, err)
	}
	if err := checkText(group, o.MaxGroupLength); err != nil {
		errs = append(errs, fmt.Errorf("consumer group %w", err))
	}
	if _, err := outbox.SplitTable(o.Table); err != nil {
		errs = append(errs, fmt.Errorf("Options.Table: %w", err))
	}
	if o.HorizonTable != "" {
		if _, err := outbox.SplitTable(o.HorizonTable); err != nil {
			errs = append(errs, fmt.Errorf("Options.HorizonTable: %w", err))
		}
	}
	if o.EventIDAlone && d != outbox.Postgres {
		errs = append(errs, errors.New("Options.EventIDAlone: only PostgreSQL can report which group recorded an event; use group and event id as the key"))
	}
	if o.Columns.EventDay != "" && (d == outbox.SQLite || o.EventIDAlone) {
		errs = append(errs, errors.New("Options.Columns.EventDay: cannot be used on SQLite, which has no partitions, or with EventIDAlone"))
	}
	if o.Columns.ConsumerGroup == o.Columns.EventID {
		errs = append(errs, fmt.Errorf("Options.Columns: %q is used for both group and event id", o.Columns.EventID))
	}
	for _, column := range []string{o.Columns.ConsumerGroup, o.Columns.EventID} {
		if _, twice := o.Set[column]; twice {
			errs = append(errs, fmt.Errorf("Options.Set: column %q is already set", column))
		}
	}
	return errors.Join(errs...)
}
