package consumer

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/postrider/postrider/internal/backlog"
	"github.com/postrider/postrider/internal/backlog/failure"
	"github.com/postrider/postrider/internal/base/health"
	"github.com/postrider/postrider/internal/inbox/txn"
	"github.com/postrider/postrider/internal/position"
	"github.com/postrider/postrider/outbox"
)

// positions is the database's side of the member's checkpoints, which run one at a time.
type positions struct {
	*position.Table           // It is nil under ContinueOnLoss.
	failing         time.Time // Since when no checkpoint has succeeded, or zero.
}

// newPositions puts the table beside the parked one.
func newPositions(o *Options) positions {
	if o.OffsetLost == ContinueOnLoss {
		return positions{}
	}
	parts, _ := outbox.SplitTable(o.ParkedTable)
	parts[len(parts)-1] = "inbox_watermarks"
	for i, part := range parts {
		parts[i] = o.Dialect.QuoteIdent(part)
	}
	return positions{Table: &position.Table{Dialect: o.Dialect, Name: strings.Join(parts, "."), Group: o.Group}}
}

// checkPositions has the database plan a checkpoint's statements, which needs their grants and writes nothing.
func (a *applier) checkPositions(ctx context.Context) error {
	table, row := a.positions.Table, position.RowOf("", [16]byte{}, 0)
	if table == nil {
		return nil
	}
	err := a.pool.WithOwn(ctx, func(db *txn.Own) error {
		_, err := table.Read(ctx, db)
		if err == nil {
			err = table.Insert(ctx, explaining{db}, map[position.Row]int64{row: 0})
		}
		if err == nil {
			err = table.Raise(ctx, explaining{db}, map[position.Row]position.Rise{row: {To: 1}})
		}
		return err
	})
	if err != nil {
		return fmt.Errorf("keep the group's positions in %s: %w\n"+
			"if the table is missing, run postrider schema apply --only inbox; it belongs in the schema of Options.ParkedTable%s", table.Name, err, a.grant(ctx))
	}
	return nil
}

// grant returns the line of an error that gives the grant for the positions.
func (a *applier) grant(ctx context.Context) string {
	var user string
	if a.Dialect == outbox.SQLite || a.DB.QueryRowContext(ctx, "SELECT CURRENT_USER").Scan(&user) != nil {
		return ""
	}
	grantee := a.Dialect.QuoteIdent(user)
	if at := strings.LastIndex(user, "@"); at >= 0 && a.Dialect != outbox.Postgres {
		grantee = a.Dialect.QuoteIdent(user[:at]) + "@" + a.Dialect.QuoteIdent(user[at+1:])
	}
	return fmt.Sprintf("\nif a grant is missing, run GRANT SELECT, INSERT, UPDATE ON %s TO %s;", a.positions.Name, grantee)
}

type explaining struct{ *txn.Own }

func (db explaining) ExecContext(ctx context.Context, query string, args ...any) (sql.Result, error) {
	rows, err := db.QueryContext(ctx, "EXPLAIN "+query, args...)
	if err != nil {
		return nil, err
	}
	defer rows.Close()
	for rows.Next() { // Some drivers report an error only with the rows.
		continue
	}
	return nil, rows.Err()
}

// Connect runs a checkpoint. An outage is reported at once, and a lock or a missing grant once it has lasted.
func (a *applier) Connect(ctx context.Context, checkpoint func(context.Context, position.Database) error) bool {
	p := &a.positions
	result := a.pool.Borrow(ctx, checkpoint)
	if result.Err == nil {
		p.failing = time.Time{}
		a.health.Clear(health.Positions)
		return true
	}
	if ctx.Err() != nil || errors.Is(result.Err, failure.ErrPoolFull) { // The pool's monitor reports it.
		return false
	}
	if p.failing.IsZero() {
		p.failing = time.Now()
	}
	if !a.noticeOutage(ctx, result) && time.Since(p.failing) < a.pool.StallAfter {
		return false
	}
	if err := fmt.Errorf("save the group's positions in the database's table %s: %w", p.Name, result.Err); a.health.Report(health.Positions, health.Outage(err)) {
		a.Logger.Error("cannot save the positions; offsets are not committed until that succeeds", "error", err)
	}
	return false
}

// noticeOutage takes the result of work in which no handler has begun, and reports whether the database did not answer.
func (a *applier) noticeOutage(ctx context.Context, result failure.Attempt) bool {
	outage := ctx.Err() == nil && result.Unanswered()
	if outage {
		a.member.Distrust()
	}
	return outage
}

// Expect passes on the server that a checkpoint has found.
func (a *applier) Expect(ctx context.Context, s position.Server) { a.pool.Expect(ctx, s) }

// Restarted forgets the parked keys, which a restore can have changed.
func (a *applier) Restarted() {
	a.parkedOrder.Forget()
	for _, keys := range a.parkedByTopic.Range {
		keys.(*backlog.ParkedKeys).Expire()
	}
}

// checkTrust precedes what must not overtake events that an outage may have undone. It needs the transaction to have begun.
func (b batch) checkTrust() error {
	for _, d := range b {
		if !d.from.Trusts(d.doubts) {
			return failure.ErrRestarting
		}
	}
	return nil
}
