package sqlstore

import (
	"cmp"
	"context"
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/postrider/postrider/internal/base/diagnosis"
	"github.com/postrider/postrider/relay/internal/event"
	"github.com/postrider/postrider/relay/internal/source/db"
)

// Retention says how long settled rows are kept. Zero keeps them forever.
type Retention struct{ Sent, Dead time.Duration }

// Expiry finds and deletes the rows that had outlived their retention at one moment of the database clock.
type Expiry struct {
	a       *Admin
	expired string
	old     string // the row was inserted before the cutoff for sent rows
}

// Expired returns the condition, never NULL, that a row may be removed.
func (a *Admin) Expired(ctx context.Context, r Retention) (string, error) {
	e, err := a.Expiry(ctx, r)
	return e.expired, err
}

// Expiry fixes the cutoffs at the current database time.
func (a *Admin) Expiry(ctx context.Context, r Retention) (Expiry, error) {
	if err := a.checkRetention(r); err != nil {
		return Expiry{}, err
	}
	highest := "NULL"
	if a.ReusesIDs {
		highest = fmt.Sprintf("(SELECT max(%s) FROM %s)", a.idOrder(), a.Table)
	}
	rows, err := a.Query(ctx, "SELECT "+a.Now+", "+highest)
	if err != nil {
		return Expiry{}, during("read the database clock", err)
	}
	c, now := &a.Columns, rows[0].Time(0)
	expired := "FALSE"
	if r.Sent > 0 {
		expired = a.is(event.StateSent) + " AND " + a.before(now.Add(-r.Sent), c.SentAt, c.UpdatedAt, c.CreatedAt)
	}
	if cutoff := now.Add(-r.Dead); r.Dead > 0 {
		expired += " OR " + a.layout().DeadBefore(cutoff, a.before(cutoff, c.UpdatedAt, c.CreatedAt))
	}
	if a.ReusesIDs { // a new event must not get an id that the relays have passed
		expired = "(" + expired + ") AND " + a.idOrder() + " < " + cmp.Or(rows[0][1].String, "NULL")
	}
	return Expiry{a: a, expired: "(" + opaque(expired) + ")", old: a.before(now.Add(-r.Sent), c.CreatedAt, c.SentAt, c.UpdatedAt)}, nil
}

func (a *Admin) checkRetention(r Retention) error {
	c, s := &a.Columns, a.States
	switch {
	case !a.isPlain() && (r.Sent == 0 || !a.KeepsSent() || c.SentAt+c.UpdatedAt+c.CreatedAt != ""):
		return nil // the companion table has the state and time of dead rows
	case c.Status == "":
		return tableUsage(a.Name, "has no status column, so it keeps no settled rows to prune", "remove retention.sent and retention.dead")
	case r.Sent > 0 && c.SentAt+c.UpdatedAt+c.CreatedAt == "":
		return tableUsage(a.Name, "has no time column to apply retention.sent to",
			"set outbox.columns.sent_at, updated_at or created_at, or remove retention.sent")
	case r.Dead > 0 && c.UpdatedAt+c.CreatedAt == "":
		return tableUsage(a.Name, "has no time column to apply retention.dead to", "set outbox.columns.updated_at or created_at, or remove retention.dead")
	case r.Dead > 0 && slices.Contains([]string{s.New, s.Sending, s.Sent, s.Failed}, s.Dead):
		return tableUsage(a.Name, "has no status value that only dead rows use", "set outbox.states.dead, or remove retention.dead")
	}
	return nil
}

// before is the condition that the first of the columns to hold a time is before the cutoff; NULL if none does.
func (a *Admin) before(cutoff time.Time, columns ...string) string {
	read, literal := a.Micros, func(t time.Time) string { return strconv.FormatInt(t.UnixMicro(), 10) }
	if a.Instant != nil {
		read, literal = a.Instant, func(t time.Time) string { return "'" + t.UTC().Format(time.RFC3339Nano) + "'::timestamptz" }
	}
	unset := time.Unix(0, 0).Add(24 * time.Hour) // some writers store a zero time, in any zone, instead of NULL
	var cases strings.Builder
	for _, c := range columns {
		if c != "" {
			fmt.Fprintf(&cases, " WHEN %[1]s > %[2]s THEN %[1]s < %[3]s", read(c), literal(unset), literal(cutoff))
		}
	}
	if cases.Len() == 0 {
		return "NULL"
	}
	return "(CASE" + cases.String() + " END)"
}

// Page summarizes consecutive rows.
type Page struct {
	Rows    int
	Last    string
	Expired []string
	Young   bool // the rows were inserted within the retention, so later rows probably were too
}

// Scan reads up to limit rows in id order, without locks. after is "" for the start of the table.
func (e Expiry) Scan(ctx context.Context, after string, limit int) (Page, error) {
	return e.scan(ctx, e.a.Table, "TRUE", e.a.idOrder(), after, limit)
}

// ScanDead is Scan over the expired dead rows that an index covers. Without such an index it finds none.
func (e Expiry) ScanDead(ctx context.Context, after string, limit int) (Page, error) {
	a := e.a
	if !a.isPlain() {
		where, _, err := a.Mapped.Candidates(ctx, event.Filter{States: []event.State{event.StateDead, event.StateDiscarded}})
		if err != nil {
			return Page{}, err
		}
		return e.scan(ctx, a.Table, where+" AND "+e.expired, a.idOrder(), after, limit)
	}
	if a.StatusSource == "" && a.Partial == "" && a.RareSource == a.Table {
		return Page{}, nil
	}
	where := fmt.Sprintf("%s AND %s = %s AND %s", cmp.Or(a.Partial, "TRUE"), a.Quote(a.Columns.Status), a.States.Dead, e.expired)
	return e.scan(ctx, a.RareSource, where, cmp.Or(a.RareOrder, a.Row), after, limit)
}

func (e Expiry) scan(ctx context.Context, from, where, order, after string, limit int) (Page, error) {
	var args []any
	layout := e.a.layout()
	if _, notInt64 := strconv.ParseInt(after, 10, 64); notInt64 == nil && e.a.IntegerIDs() {
		where += " AND " + order + " > " + e.a.DB().BindID(&args, after)
	} else if after != "" {
		values := layout.IDValues(after)
		if values == nil {
			return Page{}, e.a.notARow(event.RowID(after))
		}
		where += " AND " + e.a.beyond(layout.Shape().ID, values)
	}
	rows, err := e.a.Query(ctx, fmt.Sprintf("SELECT %s AS postrider_row, CASE WHEN %s THEN 'expired' WHEN %[3]s THEN 'old' WHEN NOT %[3]s THEN 'young' END FROM %s WHERE %s ORDER BY %s LIMIT %d",
		e.a.Row, e.expired, e.old, from, where, order, limit), args...)
	p := Page{Rows: len(rows)}
	var old, young bool
	for _, r := range rows {
		switch p.Last = r[0].String; r[1].String {
		case "expired":
			p.Expired, old = append(p.Expired, p.Last), true
		case "old":
			old = true
		case "young":
			young = true
		}
	}
	p.Young = young && !old
	return p, during("find expired rows", err)
}

// Where selects those of the rows that are still expired.
func (e Expiry) Where(ids []string) string { return e.a.RowIn(ids) + " AND " + e.expired }

// Delete deletes those of the rows that are still expired.
func (e Expiry) Delete(ctx context.Context, ids []string) (int64, error) {
	a := e.a
	statement, args := a.layout().Delete(ids, e.expired)
	n, err := e.delete(ctx, statement, args)
	if err != nil || n > 0 {
		return n, err
	}
	left, err := a.ids(ctx, a.Table+" WHERE "+e.Where(ids))
	if len(left) > 0 {
		return 0, diagnosis.Permission.New("table "+a.Name, "DELETE had no effect on expired rows").
			Say("check the table's row security policies, rules and triggers")
	}
	return 0, during("find expired rows", err)
}

// DeleteNext deletes the expired rows among the count ids that follow after, without reading them first, and returns
// the last id covered. It covers none unless ids are integers, or if a range would also lock rows that writers and
// relays are using.
func (e Expiry) DeleteNext(ctx context.Context, after string, count int) (deleted int64, last string, err error) {
	sql := e.a.DB()
	from, overflow := strconv.ParseInt(after, 10, 64)
	if sql.Traits().RangeLocks || !e.a.IntegerIDs() || overflow != nil || from > math.MaxInt64-int64(count) {
		return 0, after, nil
	}
	last = strconv.FormatInt(from+int64(count), 10)
	var args []any
	where := fmt.Sprintf("%[1]s > %[2]s AND %[1]s <= %[3]s AND %[4]s", e.a.idOrder(), sql.BindID(&args, after), sql.BindID(&args, last), e.expired)
	deleted, err = e.delete(ctx, sql.Delete(e.a.Name, "")+" WHERE "+where, args)
	return deleted, last, err
}

func (e Expiry) delete(ctx context.Context, statement string, args []any) (int64, error) {
	n, err := e.a.Exec(ctx, statement, args...)
	if err == nil {
		return n, nil
	}
	refused := &diagnosis.Diagnosis{Thing: "table " + e.a.Name, Reason: "cannot delete expired rows: " + err.Error(), Err: err}
	switch e.a.SQLState(err) {
	case "42501":
		refused.Kind, refused.Fix = diagnosis.Permission, diagnosis.SQL(db.Grant(ctx, e.a.DB(), e.a.Query, "DELETE", e.a.Name))
	case "23503", "23001":
		refused.Kind, refused.Fix = diagnosis.Conflict, diagnosis.Say("to keep the referenced events, turn retention off or raise retention.sent\n"+
			"to delete them and keep the referencing rows, declare the foreign key ON DELETE SET NULL")
	default:
		return 0, during("delete expired rows", err)
	}
	return 0, refused
}
