// Package mysqlpartition creates and drops the partitions of an outbox table.
package mysqlpartition

import (
	"cmp"
	"context"
	"crypto/sha256"
	"database/sql"
	"errors"
	"fmt"
	"regexp"
	"strconv"
	"strings"
	"time"

	"github.com/postrider/postrider/outbox"
	"github.com/postrider/postrider/relay/internal/source/db"
	"github.com/postrider/postrider/relay/internal/source/db/partition"
)

// mysql covers MySQL and MariaDB, where every partition change needs the table's exclusive metadata lock.
type mysql struct {
	*partition.Table
	schema, table, quoted string
	mutex                 string // the named lock of exclude
	mariadb               bool
}

// Open implements partition.OpenEngine.
func Open(ctx context.Context, t *partition.Table, name []string) (partition.Engine, error) {
	t.Micros, t.Now = "TIMESTAMPDIFF(MICROSECOND, '1970-01-01', %s)", "UTC_TIMESTAMP(6)"
	t.Failed = "status IN ('NEW', 'SENDING', 'FAILED', 'DEAD')"
	e := &mysql{Table: t, table: name[len(name)-1]}
	if err := t.Conn.QueryRowContext(ctx, "SELECT COALESCE(DATABASE(), ''), VERSION() LIKE '%MariaDB%'").Scan(&e.schema, &e.mariadb); err != nil {
		return nil, err
	}
	if len(name) > 1 {
		e.schema = name[0]
	}
	e.quoted = outbox.MySQL.QuoteIdent(e.schema) + "." + outbox.MySQL.QuoteIdent(e.table)
	e.mutex = fmt.Sprintf("postrider_partitions_%.16x", sha256.Sum256([]byte(e.quoted)))
	// wait_timeout frees the table if this process stalls while it holds the lock.
	settings := "SET SESSION time_zone = '+00:00', sql_mode = 'STRICT_ALL_TABLES', lock_wait_timeout = 1, wait_timeout = 3"
	if !e.mariadb {
		settings += ", information_schema_stats_expiry = 0"
	}
	return e, t.Exec(ctx, settings)
}

func (*mysql) Name(n int64) string { return fmt.Sprint("p", n) }

func (e *mysql) Exclude(ctx context.Context) (func(), error) {
	var got sql.NullInt64
	err := e.Conn.QueryRowContext(ctx, "SELECT GET_LOCK(?, ?)", e.mutex, int(e.Wait.Seconds())).Scan(&got)
	if err == nil && got.Int64 != 1 {
		err = partition.ErrMaintained
	}
	return func() { _, _ = e.Conn.ExecContext(ctx, "DO RELEASE_LOCK(?)", e.mutex) }, err
}

func (e *mysql) Partitions(ctx context.Context) (all []partition.Partition, err error) {
	rows, err := e.Conn.QueryContext(ctx, `SELECT PARTITION_NAME,
			CONCAT_WS(' ', PARTITION_METHOD, PARTITION_EXPRESSION, PARTITION_DESCRIPTION, SUBPARTITION_METHOD),
			COALESCE(TABLE_ROWS, 0), COALESCE(DATA_LENGTH + INDEX_LENGTH, 0)
		FROM information_schema.PARTITIONS WHERE TABLE_SCHEMA = ? AND TABLE_NAME = ? AND PARTITION_NAME IS NOT NULL
		ORDER BY PARTITION_ORDINAL_POSITION`, e.schema, e.table)
	if err != nil {
		return nil, err
	}
	defer rows.Close()
	for rows.Next() {
		var p partition.Partition
		var bounds string
		var named bool
		if err := rows.Scan(&p.Name, &bounds, &p.Rows, &p.Bytes); err != nil {
			return nil, err
		}
		if p.FromID, named = e.FirstID(p.Name); !named || strings.ReplaceAll(bounds, "`", "") != fmt.Sprint("RANGE id ", p.FromID+partition.Width) {
			return nil, e.Foreign(p.Name)
		}
		p.Source = e.quoted + " PARTITION (" + p.Name + ")"
		all = append(all, p)
	}
	return all, rows.Err()
}

var autoIncrement = regexp.MustCompile(`(?m)^\).*? AUTO_INCREMENT=(\d+)`)

// Counter avoids information_schema, whose value can lag.
func (e *mysql) Counter(ctx context.Context) (int64, error) {
	var ddl string
	if err := e.Conn.QueryRowContext(ctx, "SHOW CREATE TABLE "+e.quoted).Scan(new(string), &ddl); err != nil {
		return 0, err
	}
	if match := autoIncrement.FindStringSubmatch(ddl); match != nil {
		return strconv.ParseInt(match[1], 10, 64)
	}
	return 1, nil
}

func (e *mysql) Advance(ctx context.Context, create []int64, active int64) error {
	return e.locked(ctx, func() error {
		for _, n := range create {
			if err := e.alter(ctx, "ADD PARTITION (PARTITION %s VALUES LESS THAN (%d))", e.Name(n), (n+1)*partition.Width); err != nil {
				return err
			}
		}
		if id, err := e.Counter(ctx); err != nil || id > active*partition.Width {
			return err
		}
		return e.alter(ctx, "AUTO_INCREMENT = %d, ALGORITHM = INPLACE", active*partition.Width+1)
	})
}

func (e *mysql) Drop(ctx context.Context, p partition.Partition, expired string) (int64, error) {
	// The full scan runs without the lock. Under the lock, the status index reveals any retry or late commit.
	unsent := p.Source + " WHERE " + e.Failed
	dead, err := e.CountExpired(ctx, unsent, expired)
	if err != nil {
		return 0, err
	}
	rows, err := e.CountExpired(ctx, p.Source, expired)
	if err != nil {
		return 0, err
	}
	return rows, e.locked(ctx, func() error {
		if n, err := e.CountExpired(ctx, unsent, expired); err != nil || n != dead {
			return cmp.Or(err, partition.ErrChanged)
		}
		return e.alter(ctx, "DROP PARTITION %s", p.Name)
	})
}

// Reopen has nothing to undo: a drop is a single statement.
func (*mysql) Reopen(context.Context, partition.Partition) error { return nil }

func (e *mysql) alter(ctx context.Context, format string, args ...any) error {
	return e.Exec(ctx, "ALTER TABLE "+e.quoted+" "+fmt.Sprintf(format, args...))
}

func (e *mysql) locked(ctx context.Context, change func() error) error {
	if err := partition.RetryLock(ctx, func() error { return e.lock(ctx) }); err != nil {
		return err
	}
	return errors.Join(change(), e.Exec(context.WithoutCancel(ctx), "UNLOCK TABLES"))
}

// lock takes the table lock. Writers queue behind a waiting request, so none is made during a long transaction.
func (e *mysql) lock(ctx context.Context) (err error) {
	const (
		lockWaitTimeout, deadlock, interrupted = 1205, 1213, 1317
		tableDenied, privilegeDenied           = 1142, 1227
	)
	request := "LOCK TABLES " + e.quoted + " WRITE"
	if e.mariadb {
		// NOWAIT never queues, but needs a moment in which the table is unused.
		for range 200 {
			if err := e.Exec(ctx, request+" NOWAIT"); !db.IsMySQLError(err, lockWaitTimeout) {
				return err
			}
			time.Sleep(2 * time.Millisecond)
		}
		err = e.AwaitTransactions(ctx, `SELECT CONCAT(trx_mysql_thread_id, '/', trx_started), trx_mysql_thread_id
			FROM information_schema.INNODB_TRX WHERE trx_mysql_thread_id <> CONNECTION_ID()`)
	} else {
		err = e.AwaitTransactions(ctx, `SELECT CONCAT_WS('/', l.OWNER_THREAD_ID, l.OWNER_EVENT_ID, l.OBJECT_INSTANCE_BEGIN), COALESCE(t.PROCESSLIST_ID, 0)
			FROM performance_schema.metadata_locks l LEFT JOIN performance_schema.threads t ON t.THREAD_ID = l.OWNER_THREAD_ID
			WHERE l.OBJECT_TYPE = 'TABLE' AND l.OBJECT_SCHEMA = ? AND l.OBJECT_NAME = ?`, e.schema, e.table)
	}
	if err != nil && !db.IsMySQLError(err, tableDenied, privilegeDenied) {
		return err
	}
	// lock_wait_timeout cannot go below a second, so a second session interrupts the request. It finds this one by
	// the named lock: behind a proxy, a connection id could belong to another server.
	done := make(chan struct{})
	timer := time.AfterFunc(partition.LockTimeout, func() {
		defer close(done)
		ctx, cancel := context.WithTimeout(ctx, time.Second)
		defer cancel()
		_, _ = e.Pool.ExecContext(ctx, "KILL QUERY IS_USED_LOCK('"+e.mutex+"')")
	})
	err = e.Exec(ctx, request)
	if !timer.Stop() {
		<-done
	}
	if db.IsMySQLError(err, lockWaitTimeout, deadlock, interrupted) {
		return partition.ErrLockTimeout
	}
	return err
}
