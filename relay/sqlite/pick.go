package sqlite

import (
	"context"
	"database/sql"
	"encoding/json"
	"fmt"
	"time"

	"github.com/postrider/postrider/relay"
	backend "github.com/postrider/postrider/relay/internal/db"
	"github.com/postrider/postrider/relay/internal/table/sqlstore"
)

// picker collects the rows of one Fetch.
type picker struct {
	limit     int
	busy      map[int64]struct{}
	heads     map[string]int64 // by blocked key
	headsOnly bool
	parked    map[relay.RowID]sqlstore.Retry
	now       time.Time

	ids       []int64
	keys      map[int64]sql.NullString // of ids
	abandoned map[int64]bool
	full      bool
}

func (s *tableDriver) newPicker(f relay.Fetch) (*picker, error) {
	p := &picker{
		limit: max(f.Limit, 1), headsOnly: f.HeadsOnly, parked: s.layout().Retries.Snapshot(), now: time.Now(),
		busy: make(map[int64]struct{}, len(f.Busy)), heads: make(map[string]int64, len(f.Blocked)),
		abandoned: map[int64]bool{}, keys: map[int64]sql.NullString{},
	}
	for _, id := range f.Busy {
		n, err := rowid(id)
		if err != nil {
			return nil, err
		}
		p.busy[n] = struct{}{}
	}
	for _, b := range f.Blocked {
		n, err := rowid(b.Head)
		if err != nil {
			return nil, err
		}
		p.heads[b.Key] = n
	}
	return p, nil
}

// verdict on a row that is due by its columns.
type verdict int

const (
	take verdict = iota
	isBusy
	isBlocked
)

// look judges a row. failed says that it was tried before: the head of a blocked key comes only as a
// failed row whose time has come.
func (p *picker) look(id int64, key sql.NullString, failed bool) verdict {
	head, shut := int64(0), false
	if key.Valid {
		head, shut = p.heads[key.String]
	}
	_, busy := p.busy[id]
	var r sqlstore.Retry
	if len(p.parked) > 0 {
		r = p.parked[rowID(id)]
	}
	switch {
	case busy && shut: // it comes again when its key reopens
		return isBlocked
	case busy, r.Dead, p.now.Before(r.Due):
		return isBusy
	case shut && (head != id || !failed && r.Attempts == 0), p.headsOnly && !shut:
		return isBlocked
	}
	return take
}

// first says whether no earlier row of the same key is due with id.
func (p *picker) first(id int64) bool {
	key := p.keys[id]
	for _, other := range p.ids {
		if other == id {
			return true
		}
		if key.Valid && p.keys[other] == key {
			return false
		}
	}
	return true
}

// pick finds abandoned rows, those whose next attempt is due, and then new ones in order.
func (s *tableDriver) pick(ctx context.Context, tx *sql.Tx, p *picker, f relay.Fetch) error {
	l := s.layout()
	if l.is.HasClaims {
		if err := s.scan(ctx, tx, l.rest, l.alive(l.is.Abandoned), p, nil); err != nil {
			return err
		}
		for _, id := range p.ids {
			p.abandoned[id] = true
		}
	}
	if f.HeadsOnly {
		return s.pickHeads(ctx, tx, p)
	}
	if where := l.retryWhere(); where != "" {
		if err := s.scan(ctx, tx, l.rest, where, p, nil); err != nil {
			return err
		}
	}
	return s.scan(ctx, tx, l.fresh, l.freshWhere(), p, func() bool { return len(f.Reopened) > 0 })
}

// pickHeads looks at the heads of blocked keys alone.
func (s *tableDriver) pickHeads(ctx context.Context, tx *sql.Tx, p *picker) error {
	heads := make([]int64, 0, len(p.heads))
	for _, id := range p.heads {
		heads = append(heads, id)
	}
	among := "rowid IN (" + list(heads) + ") AND "
	if retry := s.layout().retryWhere(); retry != "" {
		return s.scan(ctx, tx, s.layout().table, among+retry, p, nil)
	}
	return s.scan(ctx, tx, s.layout().table, among+s.layout().freshWhere(), p, func() bool { return true })
}

// scan walks rows in order until the limit is full. Each scan takes up to the limit, since the lowest
// rows of all scans together are what counts. With reopened it is the scan of new rows, which may
// begin at the floor.
func (s *tableDriver) scan(ctx context.Context, tx *sql.Tx, from, where string, p *picker, reopened func() bool) error {
	start, began := int64(0), time.Now()
	if reopened != nil {
		if start = s.floor.start(reopened(), began); start > 0 {
			where += fmt.Sprintf(" AND rowid > %d", start)
		}
	}
	rows, err := tx.QueryContext(ctx, fmt.Sprintf("SELECT rowid, %s, %s, 1%s FROM %s WHERE %s ORDER BY rowid",
		s.layout().key, s.layout().is.Retried, s.layout().inLanes(), from, where))
	if err != nil {
		return err
	}
	defer rows.Close()
	taken, passed, last, prefix := 0, 0, int64(0), true
	for rows.Next() {
		var id int64
		var key sql.NullString
		var tried, own bool
		if err := rows.Scan(&id, &key, &tried, &own); err != nil {
			return err
		}
		v := isBlocked // of another relay's lane
		if own {
			v = p.look(id, key, reopened == nil || tried)
		}
		if prefix = prefix && v == isBlocked; prefix {
			passed, last = passed+1, id
		}
		if v != take {
			continue
		}
		if taken++; taken > p.limit {
			p.full = true
			break
		}
		p.ids, p.keys[id] = append(p.ids, id), key
	}
	if reopened != nil {
		s.floor.walked(start, passed, last, began, time.Now())
	}
	return rows.Err()
}

// list writes numbers for IN, through JSON so that there is no limit on how many.
func list(ids []int64) string {
	text, _ := json.Marshal(ids) // numbers always encode
	return "SELECT value FROM json_each(" + lit(string(text)) + ")"
}

// numbers runs a query of one number a row.
func numbers(ctx context.Context, q backend.Queryer, query string, args ...any) (out []int64, err error) {
	rows, err := q.QueryContext(ctx, query, args...)
	if err != nil {
		return nil, err
	}
	defer rows.Close()
	for rows.Next() {
		var n int64
		if err := rows.Scan(&n); err != nil {
			return nil, err
		}
		out = append(out, n)
	}
	return out, rows.Err()
}
