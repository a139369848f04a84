package parked

import (
	"context"
	"database/sql"
	"fmt"
	"strings"

	"github.com/postrider/postrider/internal/base/diagnosis"
	"github.com/postrider/postrider/internal/base/parkedname"
	"github.com/postrider/postrider/outbox"
	"github.com/postrider/postrider/relay/internal/event"
	"github.com/postrider/postrider/relay/internal/source/db"
	"github.com/postrider/postrider/relay/internal/source/db/dialects"
	"github.com/postrider/postrider/relay/internal/source/postgres/pgdialect"
	"github.com/postrider/postrider/relay/internal/source/table/mapping"
)

const (
	eventsSuffix = "_parked"
	stateSuffix  = parkedname.StateSuffix

	eventsPrivileges = "SELECT, INSERT, UPDATE, DELETE"
	statePrivileges  = "SELECT, INSERT, UPDATE"
)

// derive returns the parts of a name in the outbox table's schema. It fits PostgreSQL's 63 bytes.
func derive(table, suffix string) []string {
	parts, err := outbox.SplitTable(table)
	if err != nil { // the configuration check reports it
		parts = []string{table}
	}
	return parkedname.Of(parts, suffix)
}

func quoted(d db.Dialect, table, suffix string) string {
	return db.Join(derive(table, suffix), ".", d.Quote)
}

// Mapping describes the parked table of an outbox table to a store.
func Mapping(table string) event.Table {
	own := mapping.Presets["postrider"]
	return event.Table{
		Name: quoted(pgdialect.SQL, table, eventsSuffix), TimeZone: "UTC", AfterSend: "mark",
		Columns: own.Columns, States: own.States,
	}
}

// Everything that comes from an event is unbounded and unconstrained, so that no event can fail to be parked.
const eventsDDL = `CREATE TABLE IF NOT EXISTS %[1]s (
    id              BIGINT %[2]s PRIMARY KEY,
    event_id        %[3]s NOT NULL,
    aggregate_type  %[3]s,
    aggregate_id    %[3]s,
    event_type      %[3]s,
    topic           %[3]s,
    message_key     %[3]s,
    payload         %[3]s,
    headers         %[4]s,
    status          VARCHAR(16) NOT NULL DEFAULT 'NEW',
    retry_count     INTEGER NOT NULL DEFAULT 0,
    next_retry_at   %[5]s,
    last_error      TEXT,
    created_at      %[5]s,
    updated_at      %[5]s NOT NULL DEFAULT (%[6]s),
    sent_at         %[5]s,
    kafka_topic     VARCHAR(249),
    kafka_partition INTEGER,
    kafka_offset    BIGINT%[7]s
)`

const stateDDL = `CREATE TABLE IF NOT EXISTS %s (
    id              INTEGER PRIMARY KEY,
    seq             BIGINT NOT NULL,
    start_position  TEXT NOT NULL
)`

func statements(d db.Dialect, table string) []string {
	p, events := d.Parking(), quoted(d, table, eventsSuffix)
	ddl := []string{fmt.Sprintf(eventsDDL, events, p.Serial, p.Bytes, p.Headers, p.Time, p.Now, p.InlineIndexes) + d.TableOptions()}
	createIndex := func(suffix, columns string) string {
		name := derive(table, suffix)
		return fmt.Sprintf("CREATE INDEX IF NOT EXISTS %s ON %s (%s)", d.Quote(name[len(name)-1]), events, columns)
	}
	if p.InlineIndexes == "" {
		ddl = append(ddl, createIndex("_parked_status", "status, id"), createIndex("_parked_due", "status, next_retry_at, id"))
	}
	return append(ddl, fmt.Sprintf(stateDDL, quoted(d, table, stateSuffix))+d.TableOptions())
}

// Print returns the SQL that creates the companion tables of an outbox table.
func Print(d outbox.Dialect, table string) string {
	return "-- For relay.after_send: leave. Events that wait to be sent or repaired, and the last batch that was parked.\n" +
		strings.Join(statements(dialects.For(d), table), ";\n\n") + ";\n"
}

// Missing lists the companion tables that do not exist.
func (t *Table) Missing(ctx context.Context) (names []string, err error) {
	for _, suffix := range []string{eventsSuffix, stateSuffix} {
		query := "SELECT count(*) FROM (" + t.dialect.TableExists(derive(t.options.Table.Name, suffix)) + ") x"
		var n int
		if err := t.within(ctx, func(ctx context.Context, tx *sql.Tx) error { return tx.QueryRowContext(ctx, query).Scan(&n) }); err != nil {
			return nil, fmt.Errorf("look up the parked table: %w", err)
		}
		if n == 0 {
			names = append(names, strings.Join(derive(t.options.Table.Name, suffix), "."))
		}
	}
	return names, nil
}

// Create creates the missing companion tables and returns their names. It may run concurrently.
func (t *Table) Create(ctx context.Context) ([]string, error) {
	missing, err := t.Missing(ctx)
	if err != nil || len(missing) == 0 {
		return nil, err
	}
	if err := t.CheckOutbox(ctx); err != nil { // a mistyped outbox.table must leave nothing behind
		return nil, err
	}
	ddl := statements(t.dialect, t.options.Table.Name)
	if lock := t.dialect.Parking().LockCreation; lock != "" {
		ddl = append([]string{lock}, ddl...)
	}
	if err = t.Unmark(ctx); err == nil {
		err = t.exec(ctx, ddl...)
	}
	if db.Denied(err) {
		return nil, diagnosis.Permission.New("table "+missing[0],
			"is missing or not accessible, and this user may not create it").Wrap(err).
			Then(t.creation(ctx))
	}
	if err != nil {
		return nil, fmt.Errorf("create the parked table: %w", err)
	}
	return missing, nil
}

// CheckOutbox fails if the outbox table is missing or cannot be read.
func (t *Table) CheckOutbox(ctx context.Context) error {
	name, err := db.EngineOf(t.options.URL).QuoteTable(t.options.Table.Name)
	if err == nil {
		err = t.exec(ctx, "SELECT 1 FROM "+name+" WHERE 1 = 0")
	}
	switch {
	case db.Denied(err):
		return diagnosis.Permission.New("table "+name,
			"this user lacks the SELECT privilege").Wrap(err).SQL(t.grant(ctx, "SELECT", name))
	case db.NoTable(err):
		return diagnosis.NotFound.New("table "+name, "does not exist").Wrap(&db.MissingError{Err: err}).
			Say("check outbox.table and database.url\nfor a new outbox, create Postrider's own table: ").Run("postrider schema apply")
	}
	return err
}

// CheckPrivileges fails now instead of when the first event is rejected.
func (t *Table) CheckPrivileges(ctx context.Context) error {
	err := t.exec(ctx,
		fmt.Sprintf("INSERT INTO %[1]s (event_id) SELECT event_id FROM %[1]s WHERE 1 = 0", t.events),
		fmt.Sprintf("INSERT INTO %[1]s SELECT * FROM %[1]s WHERE 1 = 0", t.state),
		"UPDATE "+t.state+" SET seq = seq WHERE id = 0")
	if needsAdministrator := db.Denied(err) || db.NoTable(err) && t.mayNotCreate(ctx); !needsAdministrator {
		return err
	}
	// MySQL denies access to a table whether or not it exists, and a GRANT on a missing one fails.
	if missing, _ := t.Missing(ctx); len(missing) > 0 {
		return diagnosis.Permission.New("table "+missing[0],
			"is missing or not accessible").Wrap(err).Then(t.creation(ctx))
	}
	return t.mayNotPark(ctx, err)
}

// mayNotCreate is false if the database cannot tell.
func (t *Table) mayNotCreate(ctx context.Context) bool {
	query, name := t.dialect.Parking().MayCreate, derive(t.options.Table.Name, eventsSuffix)
	if query == "" {
		return false
	}
	var schema string
	if len(name) > 1 {
		schema = name[len(name)-2]
	}
	var may bool
	err := t.within(ctx, func(ctx context.Context, tx *sql.Tx) error { return tx.QueryRowContext(ctx, query, schema).Scan(&may) })
	return err == nil && !may
}

// creation returns the steps that give the parked tables to a user who may not create them.
func (t *Table) creation(ctx context.Context) diagnosis.Text {
	return db.ApplyAsAdministrator.Say("\n").Then(t.grants(ctx))
}

func (t *Table) mayNotPark(ctx context.Context, denied error) error {
	return diagnosis.Permission.New("table "+t.events, "this user may not park events").Wrap(denied).Then(t.grants(ctx))
}

func (t *Table) grants(ctx context.Context) diagnosis.Text {
	return diagnosis.SQL(t.grant(ctx, eventsPrivileges, t.events)).Say("\n").SQL(t.grant(ctx, statePrivileges, t.state))
}

// Remedies returns what a relay needs of the parked tables, for a user who cannot find out what it has.
func Remedies(hidden *db.HiddenError, table string) diagnosis.Text {
	d := dialects.For(hidden.Engine)
	return diagnosis.Say("unless the parked tables exist, ").Then(db.ApplyAsAdministrator).
		Say("\nfor a relay: ").SQL(hidden.Grant(eventsPrivileges, quoted(d, table, eventsSuffix))).Say("\n").SQL(hidden.Grant(statePrivileges, quoted(d, table, stateSuffix)))
}
