// Package pgpartition creates and drops the partitions of an outbox table.
package pgpartition

import (
	"cmp"
	"context"
	"database/sql"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/jackc/pgx/v5"

	"github.com/postrider/postrider/relay/internal/source/db"
	"github.com/postrider/postrider/relay/internal/source/db/partition"
)

const (
	// seal is the constraint that rejects retries and late inserts between the last check and the drop.
	seal = "partition_is_being_dropped"
)

// postgres takes no lock that conflicts with an INSERT, except to detach on PostgreSQL 13.
// It keeps no session state, so it works through PgBouncer.
type postgres struct {
	*partition.Table
	oid                     int64
	schema, table           string
	parent, sequence, owner string // quoted
	concurrentDetach        bool
}

// Open implements partition.OpenEngine.
func Open(ctx context.Context, t *partition.Table, name []string) (partition.Engine, error) {
	t.Micros, t.Now, t.Failed = "(extract(epoch FROM %s) * 1000000)::int8", "clock_timestamp()", "next_retry_at IS NOT NULL"
	e := &postgres{Table: t, parent: pgx.Identifier(name).Sanitize()}
	return e, t.Conn.QueryRowContext(ctx, `SELECT c.oid::int8, n.nspname, c.relname, c.relowner::regrole::text,
		coalesce(pg_get_serial_sequence($1::text, 'id'), ''), current_setting('server_version_num')::int >= 140000
		FROM pg_class c JOIN pg_namespace n ON n.oid = c.relnamespace WHERE c.oid = $1::text::regclass`, e.parent).
		Scan(&e.oid, &e.schema, &e.table, &e.owner, &e.sequence, &e.concurrentDetach)
}

func (e *postgres) Name(n int64) string { return fmt.Sprintf("%s_p%d", e.table, n) }

func (e *postgres) quoted(name string) string { return pgx.Identifier{e.schema, name}.Sanitize() }

func (e *postgres) Exclude(ctx context.Context) (func(), error) {
	tx, err := e.Pool.BeginTx(ctx, &sql.TxOptions{Isolation: sql.LevelReadCommitted})
	if err != nil {
		return nil, err
	}
	release := func() { _ = tx.Rollback() }
	err = e.Poll(ctx, func() (got bool, err error) {
		const class = 0x70617274 << 32 // "part"
		err = tx.QueryRowContext(ctx, "SELECT pg_try_advisory_xact_lock($1::int8)", class|e.oid).Scan(&got)
		return got, err
	})
	if err == nil {
		_, err = tx.ExecContext(ctx, "SET LOCAL idle_in_transaction_session_timeout = 0")
	}
	if err != nil {
		release()
	}
	if errors.Is(err, partition.ErrBusy) {
		err = partition.ErrMaintained
	}
	return release, err
}

func (e *postgres) Partitions(ctx context.Context) (all []partition.Partition, err error) {
	rows, err := e.Conn.QueryContext(ctx, `SELECT c.relname, concat(pg_get_partkeydef(t.oid), ' ', pg_get_expr(c.relpartbound, c.oid)),
			greatest(pg_stat_get_live_tuples(c.oid), c.reltuples::int8), coalesce(pg_total_relation_size(c.oid), 0),
			k.oid IS NOT NULL, coalesce((to_jsonb(i)->>'inhdetachpending')::bool, false), i.inhrelid IS NULL, c.relnamespace = t.relnamespace
		FROM pg_class t, pg_class c LEFT JOIN pg_inherits i ON i.inhrelid = c.oid
			LEFT JOIN pg_constraint k ON k.conrelid = c.oid AND k.conname = $2
		WHERE t.oid = $1::int8::oid AND t.relkind = 'p' AND (i.inhparent = t.oid OR i.inhrelid IS NULL AND k.oid IS NOT NULL)`, e.oid, seal)
	if err != nil {
		return nil, err
	}
	defer rows.Close()
	for rows.Next() {
		var p partition.Partition
		var bounds string
		var detaching, sameSchema, named bool
		if err := rows.Scan(&p.Name, &bounds, &p.Rows, &p.Bytes, &p.Sealed, &detaching, &p.Detached, &sameSchema); err != nil {
			return nil, err
		}
		p.FromID, named = e.FirstID(p.Name)
		switch ours := named && sameSchema; {
		case p.Detached && !ours: // left by another outbox
			continue
		case !ours, !p.Detached && bounds != "RANGE (id) "+rangeOf(p.Number()):
			return nil, e.Foreign(p.Name)
		case detaching && !p.Sealed: // an operator is taking it out
			continue
		case detaching, p.Detached:
			p.State = partition.Dropping
		}
		p.Source = e.quoted(p.Name)
		all = append(all, p)
	}
	slices.SortFunc(all, func(a, b partition.Partition) int { return cmp.Compare(a.FromID, b.FromID) })
	return all, rows.Err()
}

func rangeOf(n int64) string {
	return fmt.Sprintf("FOR VALUES FROM ('%d') TO ('%d')", n*partition.Width, (n+1)*partition.Width)
}

func (e *postgres) Counter(ctx context.Context) (id int64, err error) {
	if e.sequence == "" {
		return 0, e.Unsupported("has no sequence on id")
	}
	err = e.Conn.QueryRowContext(ctx, "SELECT last_value FROM "+e.sequence).Scan(&id)
	return id, err
}

func (e *postgres) Advance(ctx context.Context, create []int64, active int64) error {
	// A partitioned table has no storage parameters of its own to inherit.
	var storage string
	err := e.Conn.QueryRowContext(ctx, `SELECT coalesce((SELECT ' WITH (' || string_agg(format('%I = %L', option_name, option_value), ', ') || ')'
			FROM pg_options_to_table(c.reloptions)), '')
		FROM pg_inherits i JOIN pg_class c ON c.oid = i.inhrelid WHERE i.inhparent = $1::int8::oid
		ORDER BY length(c.relname) DESC, c.relname DESC LIMIT 1`, e.oid).Scan(&storage)
	if err != nil {
		return err
	}
	for _, n := range create {
		if len(e.Name(n)) > 63 {
			return e.Unsupported("has a name too long for a partition number")
		}
		// CREATE TABLE ... PARTITION OF would lock the parent exclusively.
		name := e.quoted(e.Name(n))
		err := e.ddl(ctx, "CREATE TABLE "+name+" (LIKE "+e.parent+" INCLUDING ALL EXCLUDING IDENTITY EXCLUDING INDEXES, UNIQUE (event_id))"+storage,
			"ALTER TABLE "+name+" OWNER TO "+e.owner,
			"ALTER TABLE "+e.parent+" ATTACH PARTITION "+name+" "+rangeOf(n))
		if err != nil {
			return err
		}
	}
	// Near the end of a range, writers could pass the new value between the check and setval, and ids would repeat.
	const margin = partition.Width / 100
	_, err = e.Conn.ExecContext(ctx, "SELECT setval($1::text::regclass, $2::int8) FROM "+e.sequence+" WHERE last_value < $3::int8",
		e.sequence, active*partition.Width, active*partition.Width-margin)
	return err
}

func (e *postgres) Drop(ctx context.Context, p partition.Partition, expired string) (int64, error) {
	if id, err := e.Counter(ctx); err != nil || id/partition.Width <= p.Number() {
		return 0, cmp.Or(err, partition.ErrChanged)
	}
	// An open transaction may have drawn an id in this range without having inserted it yet.
	err := e.AwaitTransactions(ctx, `SELECT virtualtransaction, coalesce(pid, 0) FROM pg_locks
		WHERE database = (SELECT oid FROM pg_database WHERE datname = current_database())
		AND relation IN ($1::text::regclass, $2::text::regclass, $3::text::regclass) AND pid IS DISTINCT FROM pg_backend_pid()`,
		e.parent, e.sequence, p.Source)
	if err != nil {
		return 0, err
	}
	if !p.Sealed {
		// Check first, since the seal would reject the marks of a pending row.
		if _, err := e.CountExpired(ctx, p.Source+" t", expired); err != nil {
			return 0, err
		}
		err := e.ddl(ctx, "SET LOCAL row_security = off", "SELECT FROM "+p.Source+" LIMIT 0", // fails if a policy hides rows
			"ALTER TABLE "+p.Source+" ADD CONSTRAINT "+seal+" CHECK ("+partition.Settled+") NOT VALID")
		if err != nil {
			return 0, err
		}
	}
	rows, err := e.CountExpired(ctx, p.Source+" t", expired)
	if err != nil {
		return 0, cmp.Or(e.Reopen(ctx, p), err)
	}
	if err := e.detach(ctx, p); err != nil {
		return 0, err
	}
	return rows, e.ddl(ctx, "DROP TABLE "+p.Source)
}

func (e *postgres) detach(ctx context.Context, p partition.Partition) error {
	if p.Detached {
		return nil
	}
	detach := "ALTER TABLE " + e.parent + " DETACH PARTITION " + p.Source
	if !e.concurrentDetach {
		return e.ddl(ctx, detach)
	}
	how := " CONCURRENTLY"
	if p.State == partition.Dropping {
		how = " FINALIZE"
	}
	// CONCURRENTLY cannot run in a transaction, so SET LOCAL lock_timeout is not available.
	bounded, cancel := context.WithTimeout(ctx, max(e.Wait, partition.DefaultWait))
	defer cancel()
	_, err := e.Pool.ExecContext(bounded, detach+how)
	if err != nil && bounded.Err() != nil && ctx.Err() == nil {
		return partition.ErrLockTimeout
	}
	return err
}

func (e *postgres) Reopen(ctx context.Context, p partition.Partition) error {
	if p.State == partition.Dropping { // only the seal identifies a detached partition
		return nil
	}
	return e.ddl(ctx, "ALTER TABLE "+p.Source+" DROP CONSTRAINT IF EXISTS "+seal)
}

// ddl runs statements as one implicit transaction in one round trip, so that a stalled client holds no lock.
func (e *postgres) ddl(ctx context.Context, statements ...string) error {
	return partition.RetryLock(ctx, func() error {
		err := e.Exec(ctx, fmt.Sprintf("SET LOCAL lock_timeout = %d; %s", partition.LockTimeout.Milliseconds(), strings.Join(statements, "; ")))
		if db.SQLState(err) == "55P03" {
			return partition.ErrLockTimeout
		}
		return err
	})
}
