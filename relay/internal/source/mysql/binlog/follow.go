package binlog

import (
	"context"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/postrider/postrider/internal/base/diagnosis"
	"github.com/postrider/postrider/relay/internal/event"
	"github.com/postrider/postrider/relay/internal/source/cdc"
	"github.com/postrider/postrider/relay/internal/source/table/sqlstore"
)

// effects is what a transaction does besides inserting logged rows into the outbox table.
type effects struct {
	changes    []change
	mentions   []token            // of a CREATE VIEW
	writes     map[tableName]bool // lower-case names in the statements that were logged instead of their rows
	former     bool               // it inserted into the replaced table
	configured bool               // it inserted into the configured table, which the reader was not following
}

// maxNames bounds the memory for a transaction's statements, and for the empty tables.
const maxNames = 10_000

func (r *reader) written(t *transaction, name tableName) {
	delete(r.empty, name)
	switch name {
	case r.log.name:
		t.effects.configured = name != t.table.current
	case t.table.former:
		t.effects.former = true
	}
}

func (r *reader) statement(t *transaction, schema, text string) {
	s := statement{tokenize(text), func(qualifier, table string) tableName {
		if qualifier == "" {
			qualifier = schema
		}
		return r.log.tableName(qualifier, table)
	}}
	names, isWrite := s.writes()
	if !isWrite {
		t.effects.mentions, r.writers.read = s.tokens, time.Time{} // it may create a trigger
		t.effects.changes = append(t.effects.changes, s.changes(t.begun)...)
		return
	}
	if t.effects.writes == nil {
		t.effects.writes = map[tableName]bool{}
	}
	for _, name := range names {
		if len(t.effects.writes) < maxNames {
			t.effects.writes[tableName{name.schema, strings.ToLower(name.table)}] = true
		}
	}
}

// gap stops the reader at a transaction, unless an operator has accepted that.
func (r *reader) gap(gtid string, fix diagnosis.Text, format string, args ...any) error {
	if r.scouting || slices.Contains(r.position.table.accepted, gtid) {
		return nil
	}
	return &cdc.Gap{Reason: fmt.Sprintf(format, args...), Fix: fix.String(), At: gtid}
}

// follow updates the table's state after a transaction. The position must not be emitted if it fails.
func (r *reader) follow(ctx context.Context, t *transaction) error {
	s, e := &r.position.table, &t.effects
	r.seen.deleted = r.seen.deleted || t.deletes
	if len(e.changes)+len(s.accepted) == 0 && t.xid == "" && !e.configured && !e.former {
		return nil
	}
	if e.former { // it was accepted
		s.former = tableName{}
	}
	if e.configured {
		s.takeOver(r.log.name)
	}
	var arrivals []arrival
	for _, c := range e.changes {
		before := s.current
		arrived, err := r.change(t, c)
		if err != nil {
			return err
		}
		arrivals = append(arrivals, arrived...)
		r.seen.replaced = r.seen.replaced || s.current != before
		r.seen.deleted = r.seen.deleted || c.kind == truncated && c.table == s.current
		r.trackEmpty(c)
	}
	if s.current != t.table.current && s.current != r.log.name && s.current != (tableName{}) && !r.scouting {
		advice := "set outbox.table and run postrider lanes reset"
		if s.current.schema != r.log.name.schema { // That is a move, as when a tenant is renamed.
			advice = "follow the advice of a relay that starts on its new database"
		}
		r.log.logger.Warn("the outbox table was renamed and is followed under its new name; unless it is renamed back or replaced, "+
			advice, "table", s.current.String(), "gtid", t.gtid)
	}
	for _, a := range arrivals {
		if err := r.checkArrival(ctx, t.gtid, a); err != nil {
			return err
		}
	}
	if t.xid != "" {
		s.idle = slices.DeleteFunc(s.idle, func(digest string) bool { return digest == xaDigest(t.xid) })
		if t.outcome == xaPrepared && t.inserts == 0 && !t.statement && e.writes == nil && !e.former && len(s.idle) < maxIdleXA {
			s.idle = append(s.idle, xaDigest(t.xid))
		}
	}
	s.accepted = slices.DeleteFunc(s.accepted, func(gtid string) bool { return gtid == t.gtid })
	r.table = s.String()
	return nil
}

// takeOver makes the table with the given name the outbox.
func (s *tableState) takeOver(name tableName) {
	s.current, s.former, s.vacated = name, s.current, tableName{}
}

// arrival is a table or partition that has become part of the outbox, with any rows that it held.
type arrival struct {
	from      tableName // zero if unknown
	empty     bool      // the log shows no insert since it was created
	replaces  bool      // the whole table, which is now tableState.former
	partition string
}

func (r *reader) change(t *transaction, c change) ([]arrival, error) {
	s := &r.position.table
	takesOver := func(name tableName) bool { return name != s.current && (name == s.vacated || name == r.log.name) }
	switch {
	case c.kind == renamed && c.table == s.current:
		if c.other == r.log.name || c.other == s.vacated {
			s.vacated = tableName{}
		} else if s.vacated == (tableName{}) {
			s.vacated = s.current
		}
		s.current = c.other
	case c.kind == renamed && c.other == s.current: // the name was free, so the reader has been following the wrong one
		return nil, r.gap(t.gtid, nil, "table %s was renamed to %s at %s; events inserted under its earlier name have not been read", c.table, c.other, t.gtid)
	case c.kind == renamed && takesOver(c.other):
		returns := c.table == s.former // an insert into it would have been a gap
		if s.takeOver(c.other); returns {
			break
		}
		return []arrival{{from: c.table, empty: r.empty[c.table], replaces: true}}, nil
	case c.kind == renamed && c.table == s.former:
		s.former = c.other
	case c.kind == created && takesOver(c.table):
		r.recreated = true
		s.takeOver(c.table)
	case c.kind == filled && c.table == s.current:
		return []arrival{{from: c.other, empty: r.empty[c.other], partition: c.partition}}, nil
	case c.kind == dropped && c.table.covers(s.current):
		if s.vacated == (tableName{}) {
			s.vacated = s.current
		}
		s.current = tableName{}
	case c.kind == dropped && c.table.covers(s.former):
		s.former = tableName{}
	case c.kind == viewed && takesOver(c.table):
		if !slices.ContainsFunc(t.effects.mentions, func(m token) bool { return r.log.sameName(m.text, s.current.table) }) {
			return nil, r.gap(t.gtid, diagnosis.Say("set outbox.table to the table behind the view, and run: ").Run("postrider lanes reset"),
				"table %s was replaced by a view of another table at %s", c.table, t.gtid)
		}
	}
	return nil, nil
}

// covers reports whether dropping n, which may be a whole database, drops the table.
func (n tableName) covers(table tableName) bool {
	return n == table || n.table == "" && n.schema == table.schema
}

func (r *reader) trackEmpty(c change) {
	switch {
	case c.kind == created:
		return
	case c.kind == truncated && len(r.empty) < maxNames:
		r.empty[c.table] = true
		return
	case c.kind == renamed && r.empty[c.table]:
		r.empty[c.other] = true
	}
	delete(r.empty, c.table)
}

// shadowTable matches the names of the copies that pt-online-schema-change, gh-ost, Spirit and LHM swap in.
var shadowTable = regexp.MustCompile(`^(_+.+_(new|gho)|lhmn_.+)$`)

// checkArrival fails if rows may have entered the outbox without being logged as its inserts. The tables show that
// best; if they are gone or unreadable, the arrival's name or history decides.
func (r *reader) checkArrival(ctx context.Context, gtid string, a arrival) error {
	s := &r.position.table
	if r.scouting || slices.Contains(s.accepted, gtid) {
		return nil
	}
	scope := sqlstore.Scope{Limit: time.Minute, Table: s.current.String(), Partition: a.partition}
	copied := a.replaces && shadowTable.MatchString(a.from.table)
	if copied {
		scope.Limit = 5 * time.Second
	}
	what := "table " + s.current.String() + " received rows"
	if a.from != (tableName{}) {
		what += " from " + a.from.String()
	}
	var unlogged []string
	err := errUnknown
	if a.replaces && s.former != (tableName{}) {
		except := scope
		except.Except = s.former.String()
		unlogged, err = r.findUnlogged(ctx, except)
	}
	if errors.Is(err, errUnknown) && !copied {
		if unlogged, err = r.findUnlogged(ctx, scope); a.replaces && unlogged != nil {
			return r.gap(gtid, nil, "%s at %s, and the table that it replaced is gone or cannot be compared; if they were all copied from it, no event is missed", what, gtid)
		}
	}
	switch unknown := errors.Is(err, errUnknown); {
	case len(unlogged) > maxListed:
		return r.gap(gtid, nil, "%s at %s that the binlog does not show as its inserts: events %.60q and more", what, gtid, unlogged[:maxListed])
	case unlogged != nil:
		return r.gap(gtid, nil, "%s at %s that the binlog does not show as its inserts: events %.60q", what, gtid, unlogged)
	case unknown && !copied && !a.empty:
		return r.gap(gtid, nil, "%s at %s, unless that was empty, and has changed too much since to tell whether they were new events", what, gtid)
	case unknown && !a.empty:
		r.log.logger.Warn("the outbox table was replaced by a copy that cannot be compared with it; going by its name, it is from an online schema change "+
			"and holds no other events", "copy", a.from.String(), "gtid", gtid)
		return nil
	case unknown:
		return nil
	}
	return err
}

// maxListed is how many missed events a gap names.
const maxListed = 20

var errUnknown = errors.New("the tables do not show which rows arrived")

// findUnlogged returns the ids of the first unsent events in the scope that were not inserted after the reader's position.
func (r *reader) findUnlogged(ctx context.Context, scope sqlstore.Scope) (ids []string, err error) {
	var later map[fingerprint]int
	var since history
	err = r.log.table.SnapshotOf(ctx, scope, func() (err error) {
		from := r.position
		from.server, from.partial = "", map[string]int64{} // its offset is still that of the previous transaction
		if later, since, err = r.log.insertedAfter(ctx, from); since.replaced || errors.Is(err, errTooManyInserts) || diagnosis.As(err) != nil {
			return errUnknown
		}
		return err
	}, func(e *event.Event) error {
		if f := fingerprintOf(e); later[f] > 0 {
			later[f]--
		} else if ids = append(ids, e.ID); len(ids) > maxListed {
			return errUnknown // ends the query
		}
		return nil
	})
	switch {
	case ids != nil && (err == nil || errors.Is(err, errUnknown) || code(err) != 0):
		return ids, nil
	case code(err) != 0, err == nil && since.deleted: // a missing table, column or privilege, or the time limit
		return nil, errUnknown
	}
	return nil, err
}
