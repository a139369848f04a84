package infer

import (
	"context"
	"regexp"
	"slices"
	"strings"

	"github.com/postrider/postrider/outbox"
	"github.com/postrider/postrider/relay/internal/config"
	"github.com/postrider/postrider/relay/internal/record"
	"github.com/postrider/postrider/relay/internal/source/sqlite/sqlitedialect"
	"github.com/postrider/postrider/relay/internal/source/table/mapping"
)

var wordName = regexp.MustCompile(`^[\pL\d_]+$`)

// timeEventIDs adds the creation time to event ids that are row numbers, which a truncation or a restore would repeat.
func (in *inference) timeEventIDs(ctx context.Context) {
	const key = columnKeys + "event_id"
	cfg, m, err := in.resolve(true)
	if err != nil || in.given[key] || in.value("outbox.preset") != mapping.NoPreset {
		return
	}
	number, created := in.idCounter(m), in.column(m.Columns.CreatedAt)
	if number == nil || m.IDColumn() != number.name || created == nil || !wordName.MatchString(number.name+created.name) ||
		!in.isFixedTime(ctx, m, created) || in.replacesProducer(ctx, cfg, m) {
		return
	}
	i := slices.IndexFunc(in.Settings, func(s Setting) bool { return s.Key == key })
	in.Settings[i].Value = number.name + ", micros(" + created.name + ")"
	in.Settings[i].Evidence = "the row's id and creation time, because there is no separate event id, and row ids can start again"
}

// isFixedTime reports whether every row has a time in the column, and neither the relay nor the database changes it.
func (in *inference) isFixedTime(ctx context.Context, m *mapping.Mapping, c *column) bool {
	isTime := func(v string) bool {
		at, _ := mapping.ParseTime(v)
		return !at.IsZero()
	}
	if c.nullable || strings.EqualFold(c.sqlType, "date") || c.kind != timestamp && !every(c.values, isTime) {
		return false
	}
	written := []string{m.Columns.UpdatedAt, m.Columns.SentAt, m.Columns.NextRetryAt}
	for _, a := range m.OnSent {
		written = append(written, a.Column)
	}
	names := regexp.MustCompile(`(?i)(^|[^\pL\d_])` + c.name + `($|[^\pL\d_])`)
	return !slices.Contains(written, c.name) && !slices.ContainsFunc(in.describe(ctx, in.catalog().updates), names.MatchString)
}

// replacesProducer reports whether consumers may know the table's events by their numbers already.
func (in *inference) replacesProducer(ctx context.Context, cfg *config.Loaded, m *mapping.Mapping) bool {
	if in.value("outbox.event_id_prefix") == "none" || cfg.Record.Profile == record.ProfileDebezium || in.reader(ctx) != "" {
		return true
	}
	if cfg.Relay.Snapshot == config.SnapshotNever && in.sampled > 0 {
		return true
	}
	status, sent := in.column(m.Columns.Status), "1 = 0"
	if values := mapping.Values(m.Table.States.Sent); status != nil && len(values) > 0 {
		sent = in.oneOf(status, in.stored(status, values)...)
	} else if at := in.column(m.Columns.SentAt); at != nil {
		sent = in.isSet(at) + " = 1"
	}
	return len(in.list(ctx, "SELECT 1 FROM "+in.quoted()+" WHERE "+sent+" LIMIT 1")) > 0
}

// checkIDReuse warns where a relay cannot see event ids start again, or would see it at once.
func (in *inference) checkIDReuse(ctx context.Context, m *mapping.Mapping) {
	switch c := in.idCounter(m); {
	case c == nil:
	case !c.serial:
		in.warn("event ids are the numbers in %s, and if a truncation resets the application's counter, it reuses them, so that consumers drop new events "+
			"as duplicates; in that case, raise the counter or change outbox.event_id_prefix before new rows are written", c.name)
	case in.dialect == outbox.SQLite && m.Table.AfterSend == "delete" && !slices.ContainsFunc(in.describe(ctx, sqliteCatalog.checks), sqlitedialect.Autoincrement.MatchString):
		in.warn("event ids are the numbers in %s, and SQLite reuses them whenever the relay has deleted the newest row, which stops the relay; "+
			"recreate the table with INTEGER PRIMARY KEY AUTOINCREMENT first", c.name)
	}
}

// idCounter returns the counter on which the uniqueness of event ids depends, or nil.
func (in *inference) idCounter(m *mapping.Mapping) (counter *column) {
	if m.GlobalIDs() {
		return nil
	}
	for _, c := range filter(in.inputsOf(m, mapping.EventID), in.inUse) {
		switch {
		case c.serial:
			counter = c
		case !slices.Contains(m.ID, c.name), isTime(c) && !isInteger(c):
			return nil
		case counter == nil && isInteger(c) && every(c.values, func(v string) bool { return len(v) < snowflakeDigits }):
			counter = c
		}
	}
	return counter
}
