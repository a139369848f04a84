package inbox

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/postrider/postrider/outbox"
)

// A table partitioned by the day of the event. A unique key must hold the partition column, so the column
// may not be when an event was noted: the same event on two days would pass twice. The day in the event's
// own id is the same however often it comes, so (group, event id, day) is as unique as (group, event id).

// DayTable returns the CREATE TABLE of inbox_days, whose options DayOptions returns. It has no partitions
// yet that hold days: KeepDays makes them. Empty for SQLite and for an unknown dialect.
func DayTable(d outbox.Dialect) string {
	collation := "utf8mb4_0900_bin"
	switch d {
	case outbox.Postgres:
		return `CREATE TABLE inbox_days (
    consumer_group  TEXT COLLATE "C" NOT NULL,
    event_id        TEXT COLLATE "C" NOT NULL,
    event_day       DATE NOT NULL,
    processed_at    TIMESTAMPTZ NOT NULL DEFAULT clock_timestamp(),
    PRIMARY KEY (consumer_group, event_id, event_day)
) PARTITION BY RANGE (event_day)`
	case outbox.MariaDB:
		collation = "utf8mb4_nopad_bin"
	case outbox.MySQL:
	default:
		return ""
	}
	return `CREATE TABLE inbox_days (
    consumer_group  VARCHAR(255) NOT NULL,
    event_id        VARCHAR(255) NOT NULL,
    event_day       DATE NOT NULL,
    processed_at    DATETIME(6) NOT NULL DEFAULT (UTC_TIMESTAMP(6)),
    PRIMARY KEY (consumer_group, event_id, event_day)
) ENGINE = InnoDB DEFAULT CHARACTER SET utf8mb4 COLLATE ` + collation + ` ROW_FORMAT = DYNAMIC
PARTITION BY RANGE COLUMNS (event_day) (PARTITION ` + "`after`" + ` VALUES LESS THAN (MAXVALUE))`
}

// DayOptions returns the options of the table of DayTable, beside the product's own inbox_horizon.
func DayOptions() Options {
	return Options{Table: "inbox_days", Columns: Columns{EventDay: "event_day"}, HorizonTable: ownHorizon}
}

// KeepOptions say which days KeepDays keeps.
type KeepOptions struct {
	// OlderThan is the age at which a day goes, when the last of its events has it, by the database's clock.
	// Required, at least MinAge. Keep days as long as any record can come again: see CheckRetention.
	OlderThan time.Duration

	// TopicRetention and LongestReplay are those of PruneOptions.
	TopicRetention, LongestReplay time.Duration

	// Ahead is how many days after today have a partition. What comes later still has one for all. Defaults
	// to 7.
	Ahead int
}

// Kept is what a call of KeepDays did.
type Kept struct {
	// Created and Dropped are the days, in order, as in 2026-07-15.
	Created, Dropped []string

	// Horizon is the beginning in UTC of the first day that is kept.
	Horizon time.Time
}

// KeepDays makes the partitions of the days to come and drops those of the days that are over, of every
// group in the table. Run it each day, or each hour: the second call of a day does nothing. It asks for the
// table's lock no longer than two seconds, then returns an error and may be called again; consumers wait as
// long.
//
// The first thing it does is to note the horizon, of all groups: an event of an earlier day is refused with
// ErrBeforeHorizon from then on, by Once too, for its id says the day. It needs a table with
// Options.Columns.EventDay whose partitions are all its own.
func (b *Inbox) KeepDays(ctx context.Context, db *sql.DB, options KeepOptions) (Kept, error) {
	if b.err != nil {
		return Kept{}, b.err
	}
	kept, err := b.keepDays(ctx, db, options)
	if err != nil {
		return kept, fmt.Errorf("maintain daily partitions of %s: %w", b.table.name, b.explain(err))
	}
	return kept, nil
}

func (b *Inbox) keepDays(ctx context.Context, db *sql.DB, options KeepOptions) (kept Kept, err error) {
	if b.table.day == "" || b.horizon.name == "" {
		return kept, errors.New("the table needs a day in its key (Options.Columns.EventDay) and a horizon (Options.HorizonTable): see DayOptions")
	}
	if options.Ahead == 0 {
		options.Ahead = 7
	}
	check := PruneOptions{OlderThan: options.OlderThan, TopicRetention: options.TopicRetention, LongestReplay: options.LongestReplay}
	if err := errors.Join(check.check(), notNegative(options.Ahead)); err != nil {
		return kept, err
	}
	statements, err := b.pruneSQL()
	if err != nil {
		return kept, err
	}
	var own, utc string
	if err := db.QueryRowContext(ctx, statements.clocks).Scan(&own, &utc); err != nil {
		return kept, fmt.Errorf("read the database's clock: %w", err)
	}
	now, err := time.Parse(time.RFC3339Nano, utc)
	if err != nil {
		return kept, fmt.Errorf("read the database's clock: %w", err)
	}
	kept.Horizon = now.Add(-options.OlderThan).Truncate(day)
	if _, err := execCommitted(ctx, db, statements.raise, everyGroup, b.horizon.stamp(kept.Horizon)); err != nil {
		return kept, fmt.Errorf("record the horizon in %s: %w", b.horizon.name, err)
	}
	move := b.keepMySQL
	if b.table.dialect == outbox.Postgres {
		move = b.keepPostgres
	}
	changed, err := move(ctx, db, kept.Horizon, now.Truncate(day).Add(time.Duration(options.Ahead)*day))
	kept.Created, kept.Dropped = texted(changed.create), texted(changed.drop)
	return kept, err
}

const day = 24 * time.Hour

func notNegative(ahead int) error {
	if ahead < 0 {
		return errors.New("KeepOptions.Ahead: is negative")
	}
	return nil
}

// everyGroup stands in inbox_horizon for all groups of a table partitioned by day; no group is called so.
const everyGroup = ""

// changes are the days whose partitions come and go.
type changes struct{ create, drop []time.Time }

// change compares the days that have a partition, in order, with those that shall have one.
func change(have []time.Time, first, last time.Time) (c changes) {
	for _, d := range have {
		if d.Before(first) {
			c.drop = append(c.drop, d)
		}
	}
	next := first
	if len(have) > 0 && !have[len(have)-1].Before(first) {
		next = have[len(have)-1].Add(day)
	}
	for ; !next.After(last); next = next.Add(day) {
		c.create = append(c.create, next)
	}
	return c
}

func texted(days []time.Time) []string {
	var all []string
	for _, d := range days {
		all = append(all, d.Format(time.DateOnly))
	}
	return all
}

const dayName = "20060102"

// parseDays reads the days off the names of partitions; others may be there with the names given.
func parseDays(names []string, prefix string, others ...string) (days []time.Time, err error) {
	for _, name := range names {
		digits, own := strings.CutPrefix(name, prefix)
		d, err := time.Parse(dayName, digits)
		switch {
		case own && err == nil:
			days = append(days, d)
		case !slices.Contains(others, name):
			return nil, fmt.Errorf("unexpected partition %s; KeepDays manages only %sYYYYMMDD, %s", name, prefix, strings.Join(others, ", "))
		}
	}
	return days, nil
}
