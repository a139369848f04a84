package postgres

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/jackc/pgx/v5"

	"github.com/postrider/postrider/internal/base/diagnosis"
	"github.com/postrider/postrider/relay/internal/event/preflight"
	backend "github.com/postrider/postrider/relay/internal/source/db"
)

// check makes the checks of a plain table that only PostgreSQL needs. Every problem is a Diagnosis.
func (l *layout) check(ctx context.Context, conn *pgx.Conn) error {
	return preflight.Run(l.Options.Report, []preflight.Check{
		{ID: "table.row-security", Run: func() error { return l.checkRowSecurity(ctx, conn, l.Options.ReadOnly) }},
		{ID: "table.ids", Run: l.checkIDs},
		{ID: "table.index", RelayOnly: true, Run: l.checkOwn},
		{ID: "table.time-zone", Run: func() error { return l.checkZone(ctx, conn) }},
	})
}

func (l *layout) checkServer() error {
	c := l.catalog
	switch {
	case c.recovery:
		return diagnosis.Usage.New("database.url", "the server is a read-only replica (in recovery)").
			Say("connect to the primary, for example with target_session_attrs=read-write and all hosts in database.url")
	case c.readOnly && c.readOnlyFix.String() == fixDemoted:
		return diagnosis.Unreachable.New("database.url", "the server is read-only (default_transaction_read_only = on)").Say(fixDemoted)
	case c.readOnly:
		return diagnosis.Usage.New("database.url",
			fmt.Sprintf("transactions of user %q are read-only by default (default_transaction_read_only = on)", c.user)).
			Then(c.readOnlyFix)
	case c.kind != "r" && c.kind != "p":
		return l.usage("is not a table", diagnosis.Say("set outbox.table to the underlying table, not a view"))
	}
	return nil
}

// readOnlyFix never overrides a setting of the database or the server, which may be fencing off a former primary.
func readOnlyFix(ctx context.Context, conn *pgx.Conn, user string) diagnosis.Text {
	var source, database string
	// An error leaves the cautious advice.
	_ = conn.QueryRow(ctx, "SELECT source, current_database()::text FROM pg_settings WHERE name = 'default_transaction_read_only'").
		Scan(&source, &database)
	role := quote(user)
	switch source {
	case "user":
	case "database user":
		role += " IN DATABASE " + quote(database)
	case "client":
		return diagnosis.Say("remove that setting from database.url and PGOPTIONS")
	case "database": // replicated, so no failover changes it
		return diagnosis.Say("find out why the database was made read-only")
	default:
		return diagnosis.Say(fixDemoted)
	}
	return diagnosis.Say("connect as a user who may write\nor, if only Postrider logs in as this user: ").SQL("ALTER ROLE " + role + " RESET default_transaction_read_only")
}

// refusal says why a column cannot hold a value, "" when it can.
func (l *layout) refusal(ctx context.Context, conn *pgx.Conn, c column, word string) (string, error) {
	if len(c.enum) > 0 && !slices.Contains(c.enum, word) {
		return "its enum values are " + strings.Join(c.enum, ", "), nil
	}
	if n := c.maxChars(); n > 0 && utf8.RuneCountInString(word) > n {
		return fmt.Sprintf("it is too long for %s", c.sqlType), nil
	}
	for _, k := range l.catalog.checks {
		if k.column != c.name {
			continue
		}
		var ok *bool
		query := fmt.Sprintf("SELECT (%s) FROM (SELECT %s::%s AS %s) t", k.expr, lit(word), c.sqlType, quote(c.name))
		if err := conn.QueryRow(ctx, query).Scan(&ok); err != nil {
			return "", err
		}
		if ok != nil && !*ok {
			return fmt.Sprintf("CHECK %s is %s", quote(k.name), k.expr), nil
		}
	}
	return "", nil
}

// checkIDs sees to it that ids give an order, and finds out whether ids that are missing can be known to be
// pending: only when one sequence hands them out one by one.
func (l *layout) checkIDs() error {
	id, _ := l.catalog.column(l.cols.ID)
	indexed := func(column string) bool {
		return slices.ContainsFunc(l.catalog.indexes, func(x backend.Index) bool { return x.Columns[0] == column && !x.Partial })
	}
	if !indexed(id.name) {
		return l.usage(fmt.Sprintf("column %q (id) has no index", id.name), l.createIndex("UNIQUE INDEX", id.name))
	}
	l.statusIndex = l.cols.Status != "" && indexed(l.cols.Status)
	l.catalog.sequence = id.sequence
	return l.chooseScan(id)
}

// createIndex returns a statement to recommend. A partitioned table allows neither CONCURRENTLY nor a unique
// index without its partition key.
func (l *layout) createIndex(kind string, columns ...string) diagnosis.Text {
	command := diagnosis.SQL("CREATE " + kind + " CONCURRENTLY")
	if l.catalog.kind == "p" {
		command = diagnosis.Say(backend.BlocksWriters).SQL("CREATE INDEX")
	}
	for i := range columns {
		columns[i] = quote(columns[i])
	}
	return command.SQL(" ON " + l.table + " (" + strings.Join(columns, ", ") + ")")
}

// chooseScan decides between the cursor with gaps and the scan by index.
func (l *layout) chooseScan(id column) error {
	s := l.catalog.sequence
	why := ""
	switch {
	case s == nil:
		why = "its ids do not come from a sequence"
	case s.cache != 1:
		why = fmt.Sprintf("sequence %s has CACHE %d, so ids are not allocated in order", s.named, s.cache)
	case s.increment != 1 || s.cycle:
		why = fmt.Sprintf("sequence %s cycles or has an increment other than 1", s.named)
	}
	// A relay refuses a cached sequence, and ids without a default, with remedies of their own.
	cached := id.cachedSequence() != ""
	if l.gapless = why != ""; l.gapless && !cached && id.identity+id.fallback != "" {
		l.warnings = append(l.warnings, fmt.Sprintf("events are ordered by column %q, whose values are not generated one at a time by the database, "+
			"so ids assigned in blocks would reorder events; set outbox.order_by to the column that records the order", id.name))
	}
	switch {
	case l.gapless && l.cols.Status == "": // every row is new
		l.notice("%s: finding new rows with the index on %q, because %s", l.thing(), id.name, why)
	case l.gapless && !l.statusIndex && !cached:
		return l.usage(why+", and there is no index for finding new rows", l.createIndex("INDEX", l.cols.Status, id.name))
	case l.gapless:
		l.notice("%s: finding new rows with the index on %q, because %s", l.thing(), l.cols.Status, why)
	case l.own:
		l.notice("%s: finding new rows with a cursor over %q that tracks uncommitted ids", l.thing(), id.name)
	case !l.statusIndex && l.cols.Status != "":
		l.Diagnoses.Add(&diagnosis.Diagnosis{ID: diagnosis.TableIndex, Severity: diagnosis.Slow,
			Reason: fmt.Sprintf("%s has no index that begins with %q, so retries are polled less often", l.thing(), l.cols.Status),
			Fix:    l.createIndex("INDEX", l.cols.Status, l.cols.NextRetryAt, id.name)})
	case l.cols.Status == "":
		l.notice("%s: finding new rows with a cursor over %q and a scan below the cursor every second", l.thing(), id.name)
	default:
		l.notice("%s: finding new rows with a cursor over %q; rows that appear below it or are reset by an operator are found by scanning %q every second",
			l.thing(), id.name, l.cols.Status)
	}
	return nil
}

// checkOwn holds the product's own table to what the store relies on.
func (l *layout) checkOwn() error {
	if !l.own {
		return nil
	}
	retry := func(x backend.Index) bool { return x.Columns[0] == l.cols.NextRetryAt }
	if !slices.ContainsFunc(l.catalog.indexes, retry) {
		return l.usage(fmt.Sprintf("has no index that begins with %q, which is needed to find failed rows", l.cols.NextRetryAt),
			diagnosis.Say("restore the index that ").Run("postrider schema apply").Say(" created: ").
				Then(l.createIndex("INDEX", l.cols.NextRetryAt, l.cols.ID)).SQL(" WHERE "+quote(l.cols.NextRetryAt)+" IS NOT NULL"))
	}
	if c, _ := l.catalog.column(l.cols.NextRetryAt); c.notNull {
		return l.usage(fmt.Sprintf("column %q is NOT NULL, but the standard outbox table leaves it NULL until an event fails", c.name),
			diagnosis.Say("set outbox.preset: article-postgres"))
	}
	return nil
}

// checkZone checks that the server knows the zone of zoneless time columns.
func (l *layout) checkZone(ctx context.Context, conn *pgx.Conn) error {
	if !l.naive(l.cols.CreatedAt) && !l.naive(l.cols.NextRetryAt) {
		return nil
	}
	var at time.Time
	err := conn.QueryRow(ctx, "SELECT (statement_timestamp() AT TIME ZONE $1::text)::timestamp", l.zone).Scan(&at)
	if backend.SQLState(err) != "" {
		return diagnosis.Usage.New("outbox.time_zone", fmt.Sprintf("the server does not recognize time zone %q", l.zone)).
			Say("use a name from pg_timezone_names, such as Europe/Berlin")
	}
	if err != nil {
		return fmt.Errorf("look up time zone: %w", err)
	}
	return nil
}

// fixDemoted is the advice where more than this user is read-only, as during a switchover.
const fixDemoted = "wait for the switchover to finish, or connect to the primary\nif this is the primary, find out why it was made read-only"
