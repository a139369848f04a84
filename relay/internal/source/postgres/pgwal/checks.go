package pgwal

import (
	"context"
	"errors"
	"fmt"

	"github.com/jackc/pgx/v5"

	"github.com/postrider/postrider/internal/base/diagnosis"
	"github.com/postrider/postrider/outbox"
	"github.com/postrider/postrider/relay/internal/event/preflight"
	"github.com/postrider/postrider/relay/internal/source/db"
	"github.com/postrider/postrider/relay/internal/source/postgres/pgdialect"
	"github.com/postrider/postrider/relay/internal/source/postgres/pgtable"
)

func setupError(kind diagnosis.Kind, reason string, fix diagnosis.Text) error {
	return kind.New("relay.source: tail", reason).Then(fix)
}

// combine merges setup errors, so that an operator can fix them all in one go. Any other error takes precedence.
func combine(errs ...error) error {
	var all error
	for _, err := range errs {
		switch first, next := diagnosis.As(all), diagnosis.As(err); {
		case err == nil:
		case next == nil:
			return err
		case first == nil:
			all = err
		default:
			all = setupError(first.Kind, first.Reason+"; "+next.Reason, first.Fix.Say("\n").Then(next.Fix))
		}
	}
	return all
}

func (l *walLog) inspect(ctx context.Context) (t *pgtable.Table, s *state, err error) {
	if err := l.checkPooler(ctx); err != nil {
		return nil, nil, err
	}
	err = l.withConn(ctx, func(ctx context.Context, conn *pgx.Conn) error {
		t, err = l.access.Describe(ctx, conn, l.options.Table)
		return err
	})
	if err != nil {
		return nil, nil, err
	}
	s, err = l.state(ctx, l.name)
	return t, s, err
}

// checkServer verifies the settings and privileges that any stream needs.
func (s *state) checkServer() error {
	var errs []error
	if s.walLevel != "logical" {
		errs = append(errs, setupError(diagnosis.Usage, "wal_level is "+s.walLevel+" (restart PostgreSQL after changing it)",
			diagnosis.SQL("ALTER SYSTEM SET wal_level = logical")))
	}
	if !s.canReplicate {
		errs = append(errs, setupError(diagnosis.Permission, "user "+s.user+" lacks the REPLICATION attribute (it allows reading every table's changes)",
			diagnosis.SQL("ALTER ROLE "+s.user+" REPLICATION")))
	}
	if s.anyStandby {
		errs = append(errs, setupError(diagnosis.Usage,
			"synchronous_standby_names contains *, so the relay would count as a standby and commits could wait for it",
			diagnosis.Say("replace * with the standbys' exact names, since commits hang while none matches; to list them: ").SQL("SELECT application_name, sync_state FROM pg_stat_replication")))
	}
	return combine(errs...)
}

// checkStreaming is checkServer for an outbox that has started. Some failover managers set the wildcard for a moment.
func (s *state) checkStreaming() error {
	err := s.checkServer()
	if setup := diagnosis.As(err); setup != nil && s.anyStandby {
		setup.Kind = diagnosis.Unreachable
	}
	return err
}

// checkComplete verifies that every insert into the table reaches the stream.
func (s *state) checkComplete() error {
	switch {
	case s.unlogged != "":
		return setupError(diagnosis.Usage, "table "+s.unlogged+" is unlogged, so its rows are not in the WAL (changing that rewrites it and blocks writers)",
			diagnosis.SQL("ALTER TABLE "+s.unlogged+" SET LOGGED"))
	case s.unpublished != "":
		return setupError(diagnosis.Usage, "table "+s.unpublished+" is an inheritance child or foreign partition, whose rows are not published",
			diagnosis.Say("use declarative partitioning with local partitions\nor set relay.source: poll"))
	}
	return nil
}

// checkColumns refuses columns whose polled value cannot be derived from the stream: generated ones, nested domains
// over bytea, and types whose cast to text differs from their output in ways that the mapper does not know.
func (l *walLog) checkColumns(ctx context.Context, t *pgtable.Table) error {
	var name, problem string
	err := l.query(ctx, `SELECT attname::text, CASE WHEN attgenerated <> '' THEN 'is generated' ELSE 'has type ' || atttypid::regtype END
		FROM pg_attribute JOIN pg_type y ON y.oid = atttypid WHERE attrelid = $1 AND attname = ANY ($2::text[]) AND (attgenerated <> ''
			OR y.typoutput = 'byteaout'::regproc AND 'bytea'::regtype::oid NOT IN (y.oid, y.typbasetype) OR EXISTS (
			SELECT FROM pg_cast c WHERE castsource IN (y.oid, y.typbasetype) AND casttarget = 'text'::regtype
				AND (castmethod = 'f' AND c.oid >= 16384 OR castsource = 'xml'::regtype)))`,
		[]any{t.OID, columnNames(t.Mapping)}, &name, &problem)
	switch {
	case errors.Is(err, pgx.ErrNoRows):
		return nil
	case err != nil:
		return fmt.Errorf("inspect table %s: %w", t.Name, err)
	}
	return setupError(diagnosis.Usage, fmt.Sprintf("column %q %s and cannot be read from the WAL", name, problem),
		diagnosis.Say("map another column in outbox.columns\nor set relay.after_send: mark"))
}

// Check implements cdc.Log.
func (l *walLog) Check(ctx context.Context, durable bool) error {
	t, s, err := l.inspect(ctx)
	if hidden, ok := errors.AsType[*db.HiddenError](err); ok {
		return preflight.Join(err, l.checkWithoutTable(ctx, hidden.Schema))
	} else if err != nil {
		return err
	}
	err = l.preparePublication(ctx, t, s, true)
	if durable {
		err = combine(err, l.checkColumns(ctx, t))
	}
	if s.walLevel == "logical" && s.holder == 0 {
		err = combine(err, l.checkLimit(ctx, "max_wal_senders", "pg_stat_replication"))
		if !s.slotExists {
			err = combine(err, l.checkLimit(ctx, "max_replication_slots", "pg_replication_slots"))
		}
	}
	return err
}

// checkWithoutTable is Check for a user who may not use the table's schema.
func (l *walLog) checkWithoutTable(ctx context.Context, schema string) error {
	s, err := l.readState(ctx, &state{slot: l.name}, nil)
	if err != nil {
		return err
	}
	if err = s.checkServer(); !s.publicationExists {
		parts, _ := outbox.SplitTable(l.options.Table.Name) // The catalog has accepted the name.
		table := quote(schema) + "." + quote(parts[len(parts)-1])
		err = combine(err, setupError(diagnosis.Permission, "table "+table+" is not published", diagnosis.SQL(l.createPublication(table))))
	}
	return err
}

// createPublication publishes only inserts. Publishing updates or deletes would make them fail on a table without a
// primary key, and a column list would block ALTER TABLE.
func (l *walLog) createPublication(table string) string {
	return fmt.Sprintf("CREATE PUBLICATION %s FOR TABLE ONLY %s WITH (publish = 'insert', publish_via_partition_root = true)", l.name, table)
}

// publish creates the publication if the server is ready for it. It must exist before the slot, because decoding
// sees the catalog as it was at each change.
func (l *walLog) publish(ctx context.Context, t *pgtable.Table, s *state) error {
	return l.preparePublication(ctx, t, s, false)
}

func (l *walLog) preparePublication(ctx context.Context, t *pgtable.Table, s *state, dryRun bool) error {
	if err := s.checkComplete(); err != nil {
		return combine(s.checkServer(), err)
	}
	statement := l.createPublication(t.Name)
	switch {
	case !s.publicationExists:
	case !s.publicationUsable:
		return combine(s.checkServer(), setupError(diagnosis.Usage,
			fmt.Sprintf("publication %s must list table %s and publish all of its inserts", l.name, t.Name),
			diagnosis.Say("if another outbox or subscriber uses it, choose another outbox.name\n"+
				"otherwise recreate it, which invalidates a stored log position: ").SQL("DROP PUBLICATION "+l.name+"; "+statement)))
	case s.publication == "":
		statement = fmt.Sprintf("ALTER PUBLICATION %s ADD TABLE ONLY %s", l.name, t.Name)
	default:
		return s.checkServer()
	}
	denied := setupError(diagnosis.Permission, fmt.Sprintf("table %s is not published, and user %s may not publish it", t.Name, t.User), diagnosis.SQL(statement))
	if unready := s.checkServer(); unready != nil || dryRun {
		var allowed bool
		err := l.query(ctx, "SELECT pg_has_role(relowner, 'usage') AND has_database_privilege(current_database(), 'create') FROM pg_class WHERE oid = $1",
			[]any{t.OID}, &allowed)
		if s.walLevel != "logical" { // one restart should be enough
			unready = combine(unready, l.checkLimit(ctx, "max_wal_senders", "pg_stat_replication"),
				l.checkLimit(ctx, "max_replication_slots", "pg_replication_slots"))
		}
		if err == nil && !allowed {
			return combine(unready, denied)
		}
		return unready
	}
	err := l.exec(ctx, statement)
	switch code := db.SQLState(err); {
	case code == codePrivilege:
		return denied
	case err != nil && code != codeDuplicateObject && code != codeUniqueViolation: // another relay may have been first
		return fmt.Errorf("publish table %s: %w", t.Name, err)
	}
	after, err := l.state(ctx, l.name)
	if err != nil {
		return err
	}
	if *s = *after; s.publication == "" || !s.publicationUsable {
		return fmt.Errorf("publication %s changed while it was being created", l.name)
	}
	return nil
}

// warnOfPatroni tells the operator of a new slot how to keep it. An ordinary role cannot see whether that has been done.
func (l *walLog) warnOfPatroni(ctx context.Context) {
	var entry *string
	if err := l.query(ctx, "SELECT "+pgdialect.PatroniEntry, nil, &entry); err == nil && entry != nil {
		l.options.Logger.Warn(pgdialect.PatroniRisk, "fix", "unless you already have, "+pgdialect.PatroniFix+*entry)
	}
}

// checkLimit reports a setting that limits the rows of a view, if it has been reached.
func (l *walLog) checkLimit(ctx context.Context, setting, view string) error {
	var limit, used int
	if err := l.query(ctx, "SELECT current_setting($1)::int, count(*) FROM "+view, []any{setting}, &limit, &used); err != nil || used < limit {
		return err
	}
	return setupError(diagnosis.Usage, fmt.Sprintf("%s is %d and none is free (raise it on the standbys first, or they stop; it needs a restart)", setting, limit),
		diagnosis.SQL(fmt.Sprintf("ALTER SYSTEM SET %s = %d", setting, limit+10)))
}

// explainLimits replaces an error with the exhausted limit that caused it, if there is one.
func (l *walLog) explainLimits(ctx context.Context, err error) error {
	var limit error
	switch db.SQLState(err) {
	case codeTooManyConns:
		limit = l.checkLimit(ctx, "max_wal_senders", "pg_stat_replication")
	case codeLimitExceeded, codePrerequisite:
		limit = l.checkLimit(ctx, "max_replication_slots", "pg_replication_slots")
	}
	if diagnosis.As(limit) != nil {
		return limit
	}
	return err
}
