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
	if endsTransaction(err) {
		return true
	}
	if s := c.o.DB.Stats(); s.MaxOpenConnections > 0 && s.InUse >= s.MaxOpenConnections {
		return false // the question would wait for a connection, which says nothing
	}
	ctx, cancel := context.WithTimeout(ctx, pingTimeout)
	defer cancel()
	return c.o.DB.PingContext(ctx) != nil
}

// endsTransaction knows lost connections, and serialisation failures, deadlocks and lock time-outs of the
// four databases, after some of which the whole transaction is gone. No driver is imported: errors are
// known by their methods and texts.
func endsTransaction(err error) bool {
	if errors.Is(err, driver.ErrBadConn) || errors.Is(err, sql.ErrConnDone) {
		return true
	}
	var state interface{ SQLState() string }
	if errors.As(err, &state) {
		switch state.SQLState() {
		case "40001", "40P01", "55P03":
			return true
		}
		return strings.HasPrefix(state.SQLState(), "08") || strings.HasPrefix(state.SQLState(), "57P") // connection, shutdown
	}
	text := err.Error()
	for _, known := range []string{"Error 1213", "Error 1205", "Error 1020", "SQLITE_BUSY", "database is locked"} {
		if strings.Contains(text, known) {
			return true
		}
	}
	return false
}

// atCommit tells whose a commit's error is. Mostly nobody knows whether it has committed after all, but the inbox will. A
// database that refuses what the transaction holds blames the event.
func atCommit(err error) error {
	var state interface{ SQLState() string }
	text := err.Error()
	switch {
	case errors.Is(err, sql.ErrTxDone):
		return fmt.Errorf("the handler ended the transaction; leave commit and rollback to the consumer: %w", err)
	case errors.As(err, &state) && refusal.MatchString(state.SQLState()), strings.Contains(text, "constraint failed"):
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
// another. The handler may have lost one of its own to another server, so the transaction is asked whether it lives.
func cutOff(ctx context.Context, tx *sql.Tx, err error) bool {
	var known *troubleError
	if errors.As(err, &known) || !lostConnection(err) {
		return false
	}
	ctx, cancel := context.WithTimeout(ctx, pingTimeout)
	defer cancel()
	_, err = tx.ExecContext(ctx, "SELECT 1")
	var state interface{ SQLState() string } // a statement that failed before leaves PostgreSQL's transaction alive and refusing
	return err != nil && !errors.As(err, &state)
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
