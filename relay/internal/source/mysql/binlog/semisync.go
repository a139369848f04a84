package binlog

import (
	"context"
	"fmt"
	"strconv"
	"time"

	gomysql "github.com/go-mysql-org/go-mysql/mysql"

	"github.com/postrider/postrider/relay/internal/task"
)

// readSemiSync reads the setting under its old and its new name.
func (l *log) readSemiSync(ctx context.Context) error {
	on, err := l.query(ctx, "SHOW GLOBAL VARIABLES WHERE Variable_name IN ('rpl_semi_sync_master_enabled', 'rpl_semi_sync_source_enabled') AND Value = 'ON'")
	if err != nil {
		return fmt.Errorf("read the semi-synchronous settings: %w", err)
	}
	l.semiSync.Store(len(on) > 0)
	return nil
}

// awaitCommit holds back a transaction that waits for a semi-synchronous replica: it is in the log already, but a
// failover would undo it. Those of other tables wait too, because the position must not include them either.
func (r *reader) awaitCommit(ctx context.Context, t *transaction) error {
	for pause := time.Duration(0); r.log.semiSync.Load() && !r.committed(t); pause = min(2*pause+200*time.Microsecond, 100*time.Millisecond) {
		if !task.Sleep(ctx, pause) {
			return ctx.Err()
		}
		var err error
		if r.log.table.MariaDB {
			r.safe.at, err = r.log.committedTo(ctx)
		} else {
			r.safe, err = r.log.executed(ctx)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

func (r *reader) committed(t *transaction) bool {
	if r.log.table.MariaDB {
		return !r.safe.at.before(r.dump.at)
	}
	one, err := gomysql.ParseGTIDSet(r.log.flavor, t.gtid)
	return err != nil || r.safe.done != nil && r.safe.done.Contain(one) // apply reports a bad GTID
}

// committedTo is for MariaDB, whose gtid_binlog_pos advances before the storage engine commits.
func (l *log) committedTo(ctx context.Context) (at coordinate, err error) {
	status, err := l.variables(ctx, "SHOW STATUS LIKE 'binlog_snapshot_%'")
	if err != nil {
		return at, err
	}
	if at.offset, err = strconv.ParseInt(status["binlog_snapshot_position"], 10, 64); err != nil {
		return at, fmt.Errorf("read binlog_snapshot_position: %w", err)
	}
	at.file = status["binlog_snapshot_file"]
	return at, nil
}

// obstacle reports commits that wait for a replica although none is connected.
func (l *log) obstacle(ctx context.Context) string {
	status, _ := l.variables(ctx, "SHOW GLOBAL STATUS LIKE 'rpl_semi_sync%'") // it only adds to a diagnosis
	is := func(name, value string) bool {
		return status["rpl_semi_sync_master_"+name] == value || status["rpl_semi_sync_source_"+name] == value
	}
	if is("status", "ON") && is("clients", "0") {
		return "commits wait for a semi-synchronous replica, and none is connected; start it"
	}
	return ""
}
