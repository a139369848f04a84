package postgres

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/postrider/postrider/internal/base/diagnosis"
	"github.com/postrider/postrider/relay/internal/event"
	"github.com/postrider/postrider/relay/internal/source/postgres/pgscan"
	"github.com/postrider/postrider/relay/internal/task"
)

// Rates of what goes on beside the reading.
const (
	keepEvery       = time.Second      // one step of the keeper
	sharedKeepEvery = 15 * time.Second // the same in a process with several outboxes
	saveEvery       = 5 * time.Second  // writing of the low end
	sweepRows       = 5_000            // rows that one step of the sweep looks at by primary key
	sweepPause      = time.Minute      // between two sweeps of the whole table
	sweepFinds      = 1_000            // rows that one step of the sweep brings
	longRun         = 100_000          // settled rows in a row: those before them are taken for settled too, see stepBack
)

// keeper does what must not be in the way of reading: it writes down where a later relay begins, and it
// sweeps for rows that the cursor missed.
type keeper struct {
	store *tableDriver
	saves atomic.Bool   // the cursor table is there and may be written
	every time.Duration // between steps

	mu         sync.Mutex // guards this group
	saved      int64
	savedLanes []int32 // claim: lanes
	savedAt    time.Time
	sweep      pace
	pause      time.Duration // between two sweeps of the whole table
	long       int           // see longRun
	at         int64         // the sweep has come down to here; 0: at the top
	resting    time.Time
	swept      string // the table's version at the start of the last sweep, unless that found a row or failed
	sweptLanes []bool
	seen       atomic.Int64 // the sequence's last value
	ahead      bool         // the cursor was beyond it

	stopOnce sync.Once
	cancel   func()
}

func newKeeper(s *tableDriver) *keeper {
	return &keeper{store: s, every: keepEvery, sweep: pace{every: keepEvery}, pause: sweepPause, long: longRun}
}

const cursorTable = "outbox_cursor"

// cursorTableName is the cursor's table, beside the outbox.
func (k *keeper) cursorTableName() string {
	return quote(k.store.layout.catalog.schema) + "." + quote(cursorTable)
}

// start places the cursor: everything up to it is settled, or belongs to one of the transactions that are
// named.
func (k *keeper) start(ctx context.Context) (cursor int64, early []string, err error) {
	if err := k.store.watchTable(ctx); err != nil {
		return 0, nil, err
	}
	l := k.store.layout
	switch {
	case l.own:
		if cursor, err = k.savedCursor(ctx); err == nil {
			cursor, err = k.validate(ctx, cursor, nil, nil)
		}
		return cursor, nil, err
	case l.statusIndex:
		return k.lowestNew(ctx, nil)
	}
	return 0, nil, nil // reading forward past what is done is cheaper than a scan of the whole
}

// savedCursor is where the last relay of this name was. It is not validated.
func (k *keeper) savedCursor(ctx context.Context) (int64, error) {
	readable, err := k.mayKeep(ctx)
	if err != nil || !readable {
		return 0, err
	}
	var low int64
	err = k.store.query(ctx, fmt.Sprintf("SELECT coalesce(max(low_id), 0) FROM %s WHERE name = $1::text", k.cursorTableName()), []any{k.name()}, &low)
	if err != nil {
		return 0, fmt.Errorf("read the cursor: %w", err)
	}
	below, err := k.settledBelow(ctx)
	if err != nil {
		return 0, err
	}
	return max(low, below, 1) - 1, nil
}

// mayKeep finds out whether the cursor can be read, and whether it can be kept.
func (k *keeper) mayKeep(ctx context.Context) (readable bool, err error) {
	readable, writable, err := k.cursorRights(ctx)
	k.saves.Store(writable && (!k.store.layout.gapless || k.store.options.Claim != event.ClaimLanes))
	return readable, err
}

// cursorRights says what this user may do with the cursor's table; nothing when there is none.
func (k *keeper) cursorRights(ctx context.Context) (readable, writable bool, err error) {
	err = k.store.query(ctx, `SELECT coalesce(has_table_privilege(to_regclass($1::text), 'SELECT'), false),
		coalesce(has_table_privilege(to_regclass($1::text), 'INSERT') AND has_table_privilege(to_regclass($1::text), 'UPDATE'), false)`,
		[]any{k.cursorTableName()}, &readable, &writable)
	if err != nil {
		return false, false, fmt.Errorf("look up the cursor: %w", err)
	}
	return readable, writable, nil
}

// noteRights tells of a cursor that cannot be kept: each start then reads the history again.
func (k *keeper) noteRights(ctx context.Context) error {
	if o := k.store.options; !k.store.layout.own || o.ReadOnly || o.Claim == event.ClaimLanes {
		return nil
	}
	readable, writable, err := k.cursorRights(ctx)
	if err != nil || readable && writable {
		return err
	}
	l := k.store.layout
	l.Diagnoses.Add(&diagnosis.Diagnosis{ID: diagnosis.TablePrivileges,
		Reason: fmt.Sprintf("user %q lacks read or write access to %s, so every start rescans sent rows", l.catalog.user, cursorTable),
		Fix:    diagnosis.SQL("GRANT SELECT, INSERT, UPDATE ON " + k.cursorTableName() + " TO " + quote(l.catalog.user)).Say("\nif it does not exist, run ").Run("postrider schema apply")})
	return nil
}

// lastValue is the last id that the sequence handed out, nil when it may not be read or there is none.
func (k *keeper) lastValue(ctx context.Context) (last *int64, err error) {
	s := k.store.layout.catalog.sequence
	if s == nil {
		return nil, nil
	}
	err = k.store.query(ctx, `SELECT CASE WHEN has_sequence_privilege($1::oid, 'SELECT') OR has_sequence_privilege($1::oid, 'USAGE')
		THEN coalesce(pg_sequence_last_value($1::oid), 0) END`, []any{s.oid}, &last)
	if err != nil {
		return nil, fmt.Errorf("read the sequence: %w", err)
	}
	return last, nil
}

// name is the cursor's name: one for each outbox name on each table.
func (k *keeper) name() string {
	return clip(k.store.options.Name+k.onTable(), 255)
}

// onTable is the part of a cursor's name that tells its table.
func (k *keeper) onTable() string {
	if t := k.store.layout.catalog.table; t != "outbox_events" {
		return "@" + t
	}
	return ""
}

// lowestNew asks the index of a table that is not ours for the first new row. Ids drawn later are above the
// last one that is there, and ids drawn earlier belong to the transactions that are still open. lanes are those
// to look at, nil for all.
func (k *keeper) lowestNew(ctx context.Context, lanes []bool) (cursor int64, early []string, err error) {
	l := k.store.layout
	id := l.col(l.cols.ID, "int8")
	var last, low *int64
	if err := k.store.query(ctx, fmt.Sprintf("SELECT max(%s)::int8 FROM %s t", id, l.table), nil, &last); err != nil {
		return 0, nil, fmt.Errorf("find the last event: %w", err)
	}
	if last == nil {
		return 0, nil, nil
	}
	var view *pgscan.Locks
	if err := k.store.db.tx(ctx, k.store.reader.askLocks(&view)); err != nil {
		return 0, nil, fmt.Errorf("list open transactions: %w", err)
	}
	where, args := l.is.Pending, []any(nil)
	if lanes != nil {
		where, args = where+" AND "+l.inLane(1), []any{lanes}
	}
	err = k.store.query(ctx, fmt.Sprintf("SELECT min(x.id)::int8 FROM (SELECT %s AS id FROM %s t WHERE %s OFFSET 0) x", id, l.table, where), args, &low)
	if err != nil {
		return 0, nil, fmt.Errorf("find the first new event: %w", err)
	}
	cursor = max(*last, 0)
	if low != nil {
		cursor = min(cursor, max(*low, 1)-1)
	}
	return cursor, view.Holders(), nil
}

// run starts the keeper; stop ends it and waits.
func (k *keeper) run() {
	k.cancel = task.Background(context.Background(), func(ctx context.Context) {
		tick := time.NewTicker(k.every)
		defer tick.Stop()
		for {
			select {
			case <-ctx.Done():
				return
			case <-tick.C:
				k.step(ctx)
			}
		}
	})
}

func (k *keeper) stop() {
	k.stopOnce.Do(func() {
		if k.cancel == nil {
			return
		}
		k.cancel()
		ctx, cancel := context.WithTimeout(context.Background(), 3*time.Second)
		defer cancel()
		k.mu.Lock()
		defer k.mu.Unlock()
		k.save(ctx)
	})
}

// step is bounded work. Its errors are those of a database that does not answer, which the reading reports.
func (k *keeper) step(ctx context.Context) {
	k.mu.Lock()
	defer k.mu.Unlock()
	if time.Since(k.savedAt) >= saveEvery {
		k.save(ctx)
	}
	if now := time.Now(); k.sweep.due(now) {
		k.sweepStep(ctx)
		k.sweep.ran(now, time.Since(now))
	}
}

// save writes the low end if it has moved.
func (k *keeper) save(ctx context.Context) {
	k.savedAt = time.Now()
	if !k.saves.Load() {
		return
	}
	if k.store.options.Claim == event.ClaimLanes {
		k.saveLanes(ctx)
		return
	}
	low, _ := k.store.scanner.Low()
	if low == k.saved {
		return
	}
	err := k.store.db.tx(ctx, stmt{sql: fmt.Sprintf(`INSERT INTO %s (name, low_id) VALUES ($1, $2)
		ON CONFLICT (name) DO UPDATE SET low_id = excluded.low_id, updated_at = clock_timestamp()`, k.cursorTableName()),
		args: []any{k.name(), low}})
	if err == nil {
		k.saved = low
	}
}

// forget takes back the low ends of this table that are above a cursor. It fails where there are none, or no right to
// them: then nobody begins there either.
func (k *keeper) forget(ctx context.Context, cursor int64) {
	k.saved = 0
	_ = k.store.db.tx(ctx, stmt{sql: fmt.Sprintf("UPDATE %s SET low_id = $3 WHERE low_id > $3 AND split_part(split_part(name, $1, 1), '@', 2) = $2", k.cursorTableName()),
		args: []any{laneMark, strings.TrimPrefix(k.onTable(), "@"), cursor}})
}

// sweepStep looks at some rows below the cursor. What it finds twice, with the tracker's knowledge read in
// between, was missed.
func (k *keeper) sweepStep(ctx context.Context) {
	if k.restarted(ctx) {
		return
	}
	view := k.store.scanner.View()
	if view.Lanes.Empty() {
		return
	}
	found, err := k.candidates(ctx, view.Cursor, view.Lanes.Filter())
	if err != nil {
		return
	}
	// Known before the second read, not after it: a row that is settled between that read and the look at
	// the tracker would be in no place of the tracker and still look NEW.
	if found = k.unknown(found); len(found) == 0 {
		return
	}
	l := k.store.layout
	id := l.col(l.cols.ID, "int8")
	again, err := k.rows(ctx, fmt.Sprintf("SELECT %s::int8, %s FROM %s t WHERE %s = ANY ($1::int8[]) AND %s",
		id, l.sweptColumns(), l.table, id, byID(l.overdue()+" AND "+l.itsTime())), pgscan.IDs(found))
	if err == nil {
		k.store.scanner.Recover(k.unknown(again), view)
	}
}

// overdue is the condition for rows that a scan should have brought: NEW ones, and on the product's own table
// whatever a person left out of the index of failed rows.
func (l *layout) overdue() string {
	if !l.own {
		return l.is.Pending
	}
	next := l.col(l.cols.NextRetryAt, "timestamptz")
	return fmt.Sprintf("(%s IS NULL OR %s = 'infinity') AND (%s OR %s)", next, next, l.is.Open, l.is.Claimed)
}

// candidates reads one portion: by the index of the status where there is one, else by primary key, from the
// cursor down, since what was missed lately is likeliest.
func (k *keeper) candidates(ctx context.Context, cursor int64, lanes []bool) (unknown []pgscan.Row, err error) {
	l := k.store.layout
	id := l.col(l.cols.ID, "int8")
	in := func(args ...any) (string, []any) {
		if lanes == nil {
			return "", args
		}
		return " AND " + l.inLane(len(args)+1), append(args, lanes)
	}
	if l.statusIndex {
		mine, args := in(cursor)
		found, err := k.rows(ctx, fmt.Sprintf("SELECT %s::int8, %s FROM %s t WHERE %s AND %s <= $1::int8 AND %s%s ORDER BY %s + 0 LIMIT %d",
			id, l.sweptColumns(), l.table, l.is.Pending, id, l.itsTime(), mine, id, sweepFinds+20_000), args...)
		found = k.unknown(found)
		return found[:min(len(found), sweepFinds)], err
	}
	if k.at == 0 {
		if time.Since(k.resting) < k.pause {
			return nil, nil
		}
		// Only in the own table can no row become overdue without a write.
		now := k.store.version(ctx)
		if l.own && now != "" && k.swept == now && slices.Equal(k.sweptLanes, lanes) {
			k.resting = time.Now()
			return nil, nil
		}
		k.at, k.swept, k.sweptLanes = cursor, now, slices.Clone(lanes)
	}
	defer func() {
		if len(unknown) > 0 || err != nil {
			k.swept = ""
		}
	}()
	var low *int64
	var n int
	err = k.store.query(ctx, fmt.Sprintf("SELECT min(x.id), count(*) FROM (SELECT %s::int8 AS id FROM %s t WHERE %s <= $1::int8 ORDER BY %s DESC LIMIT %d) x",
		id, l.table, id, id, sweepRows), []any{k.at}, &low, &n)
	if err != nil || low == nil {
		k.at, k.resting = 0, time.Now()
		return nil, err
	}
	mine, args := in(*low, k.at)
	found, err := k.rows(ctx, fmt.Sprintf("SELECT %s::int8, %s FROM %s t WHERE %s BETWEEN $1::int8 AND $2::int8 AND %s%s ORDER BY %s LIMIT %d",
		id, l.sweptColumns(), l.table, id, byID(l.overdue()+" AND "+l.itsTime()), mine, id, sweepRows), args...)
	k.at = *low - 1
	if n < sweepRows {
		k.at, k.resting = 0, time.Now()
	}
	return k.unknown(found), err
}

// unknown returns those of the rows that are nowhere accounted for.
func (k *keeper) unknown(recs []pgscan.Row) []pgscan.Row {
	if m := k.store.reader.memory; m != nil {
		recs = slices.DeleteFunc(recs, func(r pgscan.Row) bool { return m.State(pgscan.RowID(r.ID)) != event.StateNew })
	}
	return k.store.scanner.Untracked(recs, k.store.clock.now())
}

// restarted notices that the sequence has stepped back.
func (k *keeper) restarted(ctx context.Context) bool {
	before := k.store.scanner.View().Cursor
	last, err := k.lastValue(ctx)
	if err != nil || last == nil {
		return false
	}
	if *last >= k.seen.Load() {
		if k.followSequence(ctx, before, *last) == nil {
			k.seen.Store(*last)
		}
		return false
	}
	cursor, err := k.stepBack(ctx, *last)
	if err != nil {
		return true // the next step looks again
	}
	k.seen.Store(*last)
	k.rewind(ctx, cursor)
	return true
}

// rewind moves the cursor back, here and in the saved positions.
func (k *keeper) rewind(ctx context.Context, cursor int64) {
	k.forget(ctx, cursor)
	k.store.scanner.Rewind(cursor)
	if m := k.store.reader.memory; m != nil {
		m.forget(cursor)
	}
	k.at = cursor
}

// sweptColumns follow the id in the statements that rows reads.
func (l *layout) sweptColumns() string { return l.key() + ", (" + l.is.HadSchedule + ") IS TRUE" }

func (k *keeper) rows(ctx context.Context, sql string, args ...any) (recs []pgscan.Row, err error) {
	err = k.store.db.tx(ctx, stmt{sql: sql, args: args, read: func(rows pgx.Rows) error {
		recs, err = pgx.CollectRows(rows, func(row pgx.CollectableRow) (r pgscan.Row, err error) {
			var hadSchedule bool
			r.State = event.StateNew
			if err = row.Scan(&r.ID, &r.Key, &hadSchedule); hadSchedule {
				r.Kind = pgscan.KindScheduled
			}
			return r, err
		})
		return err
	}})
	return recs, err
}

// query reads one row.
func (s *tableDriver) query(ctx context.Context, sql string, args []any, into ...any) error {
	return s.db.tx(ctx, stmt{sql: sql, args: args, read: func(rows pgx.Rows) error {
		if !rows.Next() {
			if rows.Err() != nil {
				return rows.Err()
			}
			return pgx.ErrNoRows
		}
		return rows.Scan(into...)
	}})
}
