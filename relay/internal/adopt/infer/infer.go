// Package infer derives a configuration from a live outbox table. It only reads.
package infer

import (
	"cmp"
	"context"
	"database/sql"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/postrider/postrider/internal/base/diagnosis"
	"github.com/postrider/postrider/outbox"
	"github.com/postrider/postrider/relay/internal/config"
	"github.com/postrider/postrider/relay/internal/event"
	"github.com/postrider/postrider/relay/internal/source/table/mapping"
)

const (
	columnKeys = "outbox.columns."
	stateKeys  = "outbox.states."
)

// Setting is a configuration key and the reason for its value.
type Setting struct {
	Key      string `json:"key"`
	Value    any    `json:"value"`
	Evidence string `json:"evidence"`
}

// Result is an inferred configuration, with the row counts that follow from it.
type Result struct {
	Table    string    `json:"table"`
	Pending  int64     `json:"pending"`
	Sent     int64     `json:"sent"`
	Other    int64     `json:"other"` // dead, excluded, or in a state that the mapping does not name
	Settings []Setting `json:"settings"`
	Unmapped []string  `json:"unmapped_columns"`
	Warnings []string  `json:"warnings"`
	YAML     string    `json:"config"`
}

// inference collects decisions about one table. The first value for a key stands, and the user's come first.
type inference struct {
	*table
	Result
	used      map[*column]bool
	ignored   map[*column]bool
	given     map[string]bool // the keys that the user set
	confirmed bool            // see Answers.ConfirmPending
	questions []error
	undecided bool // a question is open on which rows are pending

	presetColumns event.Columns
	offerMargin   bool // see marginOffer
}

// FromTable inspects the named table. Keys that the user set in given are kept, not inferred. If the table is
// ambiguous, the error joins one Diagnosis for each decision that the user must make.
func FromTable(ctx context.Context, db *sql.DB, dialect outbox.Dialect, name string, given *config.Loaded, answers Answers) (*Result, error) {
	t, spelled := inspect(ctx, db, dialect, name)
	in := &inference{table: t, Result: Result{Table: spelled, Warnings: []string{}},
		used: map[*column]bool{}, ignored: map[*column]bool{}, given: map[string]bool{}, confirmed: answers.ConfirmPending}
	var err error
	if t.err == nil {
		in.ignore(answers.IgnoreColumns)
		err = in.run(ctx, given)
	}
	switch {
	case diagnosis.As(t.err) != nil:
		return nil, t.err
	case t.err != nil:
		return nil, fmt.Errorf("inspect table %s: %w", name, t.err)
	case err != nil:
		return nil, err
	}
	return &in.Result, nil
}

func (in *inference) run(ctx context.Context, given *config.Loaded) error {
	in.set("outbox.table", in.Table, "given by --from-table")
	in.keep(given)
	in.set("outbox.name", config.Default().Outbox.Name, "the default; each outbox on a Kafka cluster needs its own name")
	if !in.preset(ctx) {
		in.custom(ctx)
	}
	in.selection(ctx)
	in.snapshot(ctx)
	in.denyCredentials()
	in.deletions()
	in.timeEventIDs(ctx)
	cfg, m, err := in.resolve(true)
	in.checkLargeObjects(ctx, m)
	if err == nil {
		in.defaultTopic(cfg, m)
		in.prefix(ctx, m)
		in.checkIDReuse(ctx, m)
		events := in.events(m)
		in.checkKey(m, events)
		in.checkEmptyKeys(m)
		in.checkJavaObjects(events)
		in.contentType(cfg, m, events)
		if !in.undecided {
			in.checkSchedule(ctx, in.selected(m.Where))
			in.checkBacklog(ctx, cfg, m)
			in.checkIDOrder(ctx, cfg, m)
			in.checkTies(ctx, cfg, m)
		}
	}
	if err := cmp.Or(errors.Join(in.questions...), err); err != nil {
		return err
	}
	if cfg, m, err = in.resolve(false); err != nil {
		return err
	}
	in.count(ctx, cfg, m)
	in.Unmapped = append([]string{}, names(in.unmapped(m))...)
	in.offerMargin = m.Columns.NextRetryAt != "" && !m.Table.Own && !in.has("outbox.schedule_margin")
	in.YAML = in.header() + in.body() + in.footer(cfg)
	return nil
}

// custom maps a table that no preset describes. Each step takes its columns out of the later steps' reach.
func (in *inference) custom(ctx context.Context) {
	in.set("outbox.preset", "none", "the table matches no preset")
	id := in.identity()
	created := in.pick("created_at", createdRole, isTime)
	in.pick("updated_at", updatedRole, in.writable)
	in.retries()
	found := in.markers(ctx)
	if found.any() {
		in.receipts()
	}
	// A table that is partitioned by its marker has it in the key.
	if stable := filter(id, func(c *column) bool { return c != found.status && c != found.sentAt }); stable != nil {
		id = stable
	}
	if created == nil {
		created = in.insertTime(found.any())
	}
	in.timeZone(created, found.sentAt)
	order, evidence := in.order(id, created)
	in.record(id)
	in.pending(ctx, found, order)
	in.orderBy(ctx, id, order, evidence)
}

// resolve reads the settings back as the relay would, and matches them against the table.
func (in *inference) resolve(incomplete bool) (*config.Loaded, *mapping.Mapping, error) {
	cfg, err := config.Load(config.Options{File: "-", Stdin: strings.NewReader(in.body()), Incomplete: incomplete})
	if problems, ok := errors.AsType[config.Problems](err); ok {
		for i := range problems {
			problems[i].Where = config.Origin{} // a place in a file that will not be written
		}
	}
	if err != nil {
		return nil, nil, err
	}
	m, err := mapping.Resolve(cfg.Table(), mapping.CatalogOf(in.Table, names(in.columns)))
	return cfg, m, err
}

// unmapped returns the columns that the relay would neither read nor write.
func (t *table) unmapped(m *mapping.Mapping) []*column {
	used := slices.Concat(m.ID, m.OrderBy, m.Inputs)
	for _, l := range mapping.Logical(&m.Columns) {
		used = append(used, *l.Column)
	}
	for _, c := range m.Where {
		used = append(used, c.Column)
	}
	for _, a := range m.OnSent {
		used = append(used, a.Column)
	}
	return filter(t.columns, func(c *column) bool { return !slices.Contains(used, c.name) })
}

func (in *inference) set(key string, value any, evidence string) {
	if !in.has(key) {
		in.Settings = append(in.Settings, Setting{key, value, evidence})
	}
}

func (in *inference) has(key string) bool {
	return slices.ContainsFunc(in.Settings, func(s Setting) bool { return s.Key == key })
}

func (in *inference) setting(key string) any {
	for _, s := range in.Settings {
		if s.Key == key {
			return s.Value
		}
	}
	return nil
}

// value returns the text of a setting, or "" if it is unset or "-".
func (in *inference) value(key string) string {
	if text, _ := in.setting(key).(string); text != "-" {
		return text
	}
	return ""
}

func (in *inference) warn(format string, args ...any) {
	in.Warnings = append(in.Warnings, fmt.Sprintf(format, args...))
}

// free returns the columns that have no role yet and pass the test, if there is one.
func (in *inference) free(test func(*column) bool) []*column {
	return filter(in.columns, func(c *column) bool { return !in.used[c] && (test == nil || test(c)) })
}

func (in *inference) assign(field string, c *column, evidence string) *column {
	in.used[c] = true
	in.set(columnKeys+field, c.name, evidence)
	return c
}

// mapped returns the column of a field, or nil if the field is unset or computed.
func (in *inference) mapped(field string) *column {
	for _, l := range mapping.Logical(&in.presetColumns) {
		if l.Name == field && *l.Column != "" {
			return in.column(*l.Column)
		}
	}
	return in.column(in.value(columnKeys + field))
}

// essential lists the fields for which a tie between columns is the user's to break.
var essential = []string{"payload", "status", "sent_at", "topic", "message_key"}

// find returns the best free column for a field that has no value yet.
func (in *inference) find(field string, r role, test func(*column) bool) (*column, string) {
	if in.has(columnKeys + field) {
		return nil, ""
	}
	found, evidence := r.best(in.free(test))
	if inUse := filter(found, func(c *column) bool { return len(c.values) > 0 }); len(inUse) > 0 {
		found = inUse
	}
	switch {
	case len(found) == 0:
		return nil, ""
	case field == "message_key" && len(found[0].values) > 0: // checkKey compares the values.
	case len(found) > 1 && slices.Contains(essential, field):
		in.undecided = in.undecided || field == "status" || field == "sent_at"
		in.ask(fmt.Sprintf("%s could be %s", field, strings.Join(names(found), " or ")), diagnosis.Say("add --set "+columnKeys+field+"=COLUMN"))
	case len(found) > 1:
		evidence += "; " + strings.Join(names(found[1:]), ", ") + " would also fit"
	}
	return found[0], evidence
}

// pick maps a field to the best free column unless it has a value, and returns its column.
func (in *inference) pick(field string, r role, test func(*column) bool) *column {
	if c, evidence := in.find(field, r, test); c != nil {
		in.assign(field, c, evidence)
	}
	return in.mapped(field)
}
