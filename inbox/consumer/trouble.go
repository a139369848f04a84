package consumer

import (
	"context"
	"database/sql"
	"database/sql/driver"
	"errors"
	"fmt"
	"io"
	"math"
	"math/rand/v2"
	"net"
	"regexp"
	"strings"
	"time"
)

// pingTimeout bounds the question whether the database is there.
const pingTimeout = 2 * time.Second

// databaseTrouble tells whether a handler's error is the database's doing and not the event's: the
// transaction could not have committed whatever the event, or the database does not answer now.
func (c *Consumer) databaseTrouble(ctx context.Context, err error) bool {
	if classOf(err) != ClassRetriable || errors.Is(err, context.DeadlineExceeded) {
		return false
	}
	// With a full pool the question would wait for a connection, which says nothing.
	return isDatabaseFault(err) || deniedText.MatchString(err.Error()) || !c.poolIsFull() && !c.reachable(ctx)
}

// No driver is imported, so errors are known by their SQLSTATE on PostgreSQL, and by their text elsewhere.
var (
	// These are a lost connection, a read-only server, a conflict, a lack of resources, a lock or statement timeout, a
	// shutdown, and an I/O error.
	faultState = regexp.MustCompile(`^(08|25006|40001|40P01|53|55P03|57|58)`)
	faultText  = regexp.MustCompile(`Error (` +
		`1020|1205|1213|1180|3100|3101|` + // conflicts and lock timeouts
		`1317|1969|3024|` + // interrupted statements
		`1021|1037|1038|1040|1041|1114|1203|1226|` + // resources
		`1047|1053|1927|4031|` + // shutdowns
		`1412|1615` + // a table that was altered meanwhile
		`)\b|SQLITE_BUSY|database (table )?is locked|database or disk is full|disk I/O error|readonly database`)
	// A row security policy has the SQLSTATE of a missing privilege, but refuses only some events.
	deniedText   = regexp.MustCompile(`permission denied for .*SQLSTATE 42501|pq: permission denied for |Error 114[23]\b`)
	readOnlyText = regexp.MustCompile(`Error (1290|1792|1836)\b.*(?i:read.only)`)
)

// isDatabaseFault reports whether an error would have met any event. After some of them the whole transaction is gone.
func isDatabaseFault(err error) bool {
	if errors.Is(err, driver.ErrBadConn) || errors.Is(err, sql.ErrConnDone) {
		return true
	}
	if state := sqlState(err); state != "" {
		// After a migration, each connection fails once with its prepared statement.
		return faultState.MatchString(state) || state == "0A000" && strings.Contains(err.Error(), "cached plan")
	}
	return faultText.MatchString(err.Error()) || isReadOnly(err)
}

func isReadOnly(err error) bool {
	return sqlState(err) == "25006" || readOnlyText.MatchString(err.Error())
}

func sqlState(err error) string {
	var state interface{ SQLState() string }
	if errors.As(err, &state) {
		return state.SQLState()
	}
	return ""
}

// atCommit tells whose a commit's error is. Mostly nobody knows whether it has committed after all, but the inbox will. A
// database that refuses what the transaction holds blames the event.
func atCommit(err error) error {
	text := err.Error()
	switch {
	case errors.Is(err, sql.ErrTxDone):
		return fmt.Errorf("the handler ended the transaction; leave commit and rollback to the consumer: %w", err)
	case refusal.MatchString(sqlState(err)), strings.Contains(text, "constraint failed"):
		return fmt.Errorf("commit transaction: %w", err)
	case rolledBack.MatchString(text):
		return fmt.Errorf("a statement failed and the handler did not return its error: %w", err)
	}
	return trouble("commit transaction", err)
}

var (
	refusal    = regexp.MustCompile(`^(22|23|42|P0)`) // PostgreSQL's classes for what a deferred constraint or trigger says
	rolledBack = regexp.MustCompile(`resulted in rollback|was rolled back|in a failed transaction`)
)

// maxCuts is how often in a row a connection that is lost under an event's handler is taken for the network's doing, before
// it costs an attempt: there are statements that make a server hang up.
const maxCuts = 10

// cutOff tells whether a handler's error is that of a transaction whose connection was lost, though the database answers on
// another. The handler may have lost one of its own to another server, so the transaction is asked whether it lives. Drivers
// also close the connection when Options.HandlerTimeout ends during a statement, which then was waiting for the database.
func cutOff(ctx context.Context, tx *sql.Tx, err error) bool {
	var known *troubleError
	if errors.As(err, &known) {
		return false
	}
	ctx, cancel := context.WithTimeout(ctx, pingTimeout)
	defer cancel()
	_, err = tx.ExecContext(ctx, "SELECT 1")
	return err != nil && sqlState(err) == "" // A statement that failed before leaves PostgreSQL's transaction alive and refusing.
}

// lostConnection knows what a broken connection looks like to a driver.
func lostConnection(err error) bool {
	for _, known := range []error{io.EOF, io.ErrUnexpectedEOF, net.ErrClosed} {
		if errors.Is(err, known) {
			return true
		}
	}
	var network *net.OpError
	text := err.Error()
	return errors.As(err, &network) || strings.Contains(text, "conn closed") || strings.Contains(text, "invalid connection")
}

// longestPause is how long something that is away is left alone at most, and so how soon it is noticed when it is back.
const longestPause = 10 * time.Second

// pause is the wait after the nth failure in a row that is not the event's own.
func (r Retry) pause(n int) time.Duration { return min(r.wait(n), longestPause) }

// wait is the pause after the nth failure in a row.
func (r Retry) wait(n int) time.Duration {
	grown := float64(r.Initial) * math.Pow(r.Factor, float64(min(n, 64)-1))
	grown = min(grown, float64(r.Max))
	return time.Duration(grown * (1 - r.Jitter*rand.Float64()))
}
