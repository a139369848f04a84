package verify

import (
	"cmp"
	"context"
	"fmt"
	"hash/maphash"
	"time"

	"github.com/postrider/postrider/internal/base/diagnosis"
	"github.com/postrider/postrider/relay/internal/event"
	"github.com/postrider/postrider/relay/internal/ops/extsort"
	"github.com/postrider/postrider/relay/internal/source/table/mapping"
	"github.com/postrider/postrider/relay/internal/source/table/sqlstore"
	"github.com/postrider/postrider/relay/internal/store"
)

// Options select the rows to verify.
type Options struct {
	Period event.Period
	Limit  int // findings listed of each kind

	// These are optional.
	Inbox    *InboxOptions
	Progress Progress
}

// Progress is told how many things of one kind are done.
type Progress func(what string, done int64)

// Finding is one event with a problem.
type Finding struct {
	EventID string     `json:"event_id"`
	Topic   string     `json:"topic"`
	Records []Position `json:"records,omitempty"`
	Detail  string     `json:"detail"`

	seq int64 // see entry.Seq
}

// Totals counts findings, including those that are not listed.
type Totals struct {
	Missing    int64 `json:"missing"`
	Doubled    int64 `json:"doubled"`
	Altered    int64 `json:"altered"`
	OutOfOrder int64 `json:"out_of_order"`
}

// Report is the result of Verify.
type Report struct {
	Checked      int64            `json:"checked"`
	Missing      []Finding        `json:"missing"`
	Doubled      []Finding        `json:"doubled"`
	Altered      []Finding        `json:"altered"`
	OutOfOrder   []Finding        `json:"out_of_order"`
	Totals       Totals           `json:"totals"`
	Unsent       int64            `json:"unsent"`
	Expired      int64            `json:"expired"`
	Compacted    int64            `json:"compacted"`
	Replayed     int64            `json:"replayed"`
	Unidentified int64            `json:"unidentified"`
	Notes        []diagnosis.Text `json:"notes"`

	// UnidentifiedEvents lists rows that another producer may have published. They are never repaired.
	UnidentifiedEvents []Finding `json:"unidentified_events"`

	// Unprovable says why part of the range could not be checked.
	Unprovable string       `json:"unprovable,omitempty"`
	Inbox      *InboxReport `json:"inbox,omitempty"`

	rangeUnknown bool // No row is in the range, which may have been looked for in the wrong time zone.
}

// Failed reports whether there is a finding, or the check could not show that the events are in Kafka.
func (r *Report) Failed() bool {
	return r.Totals != (Totals{}) || r.Unidentified > 0 || r.rangeUnknown || r.Unprovable != "" || r.Inbox != nil && r.Inbox.failed()
}

// scope says what one pass reads.
type scope struct {
	period    event.Period // of the rows to check
	margin    int64        // how many milliseconds before the first row the records start
	neighbors bool         // The ids of the table's other rows are read too.
	inbox     *inboxCheck  // It may be nil.
	progress  Progress
}

// Verify compares the sent events of a range with the committed records of their topics.
func (c *Checker) Verify(ctx context.Context, table store.Outbox, o Options) (Report, error) {
	if err := cmp.Or(c.identifiable(), table.Can(ctx, store.History)); err != nil {
		return Report{}, err
	}
	now, err := table.Queue().SQL().CurrentTime(ctx)
	if err != nil {
		return Report{}, err
	}
	period, err := o.Period.At(now)
	if err != nil {
		return Report{}, err
	}
	if err := c.cfg.Cluster.Reach(ctx); err != nil {
		return Report{}, err
	}
	if o.Progress == nil {
		o.Progress = func(string, int64) {}
	}
	x := scope{period: period, margin: clockSkew, progress: o.Progress}
	if o.Inbox != nil {
		return c.verifyInbox(ctx, table, x, now, o)
	}
	report, err := c.passes(ctx, table, x, o.Limit)
	report.Unprovable = c.boundary(now, time.Time{}).exceeded(period)
	return report, err
}

// verifyInbox starts where proof is possible, unless it is given a start.
func (c *Checker) verifyInbox(ctx context.Context, table store.Outbox, x scope, now time.Time, o Options) (Report, error) {
	rows, err := table.Table(ctx)
	if err != nil {
		return Report{}, err
	}
	if x.inbox, err = c.newInboxCheck(ctx, o); err != nil {
		return Report{}, err
	}
	defer x.inbox.published.Close()
	asked, start := x.period, c.boundary(now, x.inbox.horizon)
	if asked.Since.IsZero() && start.exceeded(asked) == "" && rows.SQL().Columns.CreatedAt != "" {
		x.period.Since.Time = start.at
	}
	report, err := c.passes(ctx, table, x, o.Limit)
	if err != nil {
		return report, err
	}
	report.Inbox = newInboxReport(o.Inbox.Group.Name)
	if err := x.inbox.finish(ctx, report.Inbox, o.Limit); err != nil {
		return report, err
	}
	start = c.boundary(now, x.inbox.horizon) // A prune may have moved it.
	switch report.Unprovable = start.exceeded(asked); {
	case !asked.Since.IsZero():
		report.Inbox.Since = stamp(asked.Since.Time)
	case !start.at.IsZero():
		report.Inbox.Since, report.Inbox.SinceReason = stamp(start.at), start.what
	case !x.inbox.oldest.IsZero():
		report.Inbox.Since, report.Inbox.SinceReason = stamp(x.inbox.oldest.Truncate(time.Second)), "the oldest event in the table"
	}
	return report, nil
}

// passes makes one pass, and more if they may explain its findings.
func (c *Checker) passes(ctx context.Context, table store.Outbox, x scope, limit int) (Report, error) {
	report, err := c.pass(ctx, table, x, limit)
	if err == nil && report.Totals.Missing+report.Unidentified > 0 { // rule out a wrong clock, and expiry during the first pass
		x.margin = zoneSkew
		report, err = c.pass(ctx, table, x, limit)
	}
	// The records of unchecked rows can pass for another producer's. Reading those rows
	// loads the database, so it waits until it can change the result.
	if err == nil && report.Unidentified > 0 && (!x.period.IsZero() || report.Unsent > 0) {
		x.neighbors = true
		return c.pass(ctx, table, x, limit)
	}
	return report, err
}

// pass reads rows before records, so that every row it sees as SENT has its record below the end offsets.
func (c *Checker) pass(ctx context.Context, table store.Outbox, x scope, limit int) (Report, error) {
	m := newMatcher(c.topics, limit, extsort.RunEntries)
	defer m.close()
	m.differ, m.prefix = c.differences, c.cfg.Outbox.EventIDPrefix
	if x.inbox != nil {
		x.inbox.reset()
		m.delivered = x.inbox.published.Add
	}
	rows, err := table.Table(ctx)
	switch {
	case err != nil:
		return Report{}, err
	case c.cfg.Relay.Claim == event.ClaimRows:
		m.unordered, m.Notes = true, append(m.Notes, diagnosis.Say("order was not checked: relay.claim: rows does not guarantee it"))
	case !rows.SQL().Ordered():
		m.unordered, m.Notes = true, append(m.Notes, diagnosis.Say("order was not checked: no column gives the order of the rows; see outbox.order_by"))
	}
	m.byTime = rows.SQL().OrderedByTime()
	earliest, unconfirmed, rule := map[*topic]int64{}, false, mapping.ScheduleRule(c.cfg.Table())
	err = table.Scan(ctx, x.period, func(row *event.EventRow) error {
		if x.progress("rows read", m.Checked+m.Unsent); row.State != event.StateSent {
			m.Unsent++
			unconfirmed = unconfirmed || row.Status == store.Unconfirmed
			return x.inbox.takeUnsent(row, m.Checked)
		}
		m.Checked++
		e, record, err := c.expected(row)
		if diagnosis.As(err) != nil {
			return err
		} else if err != nil {
			m.report(&m.Altered, &m.Totals.Altered, &entry{ID: row.ID}, "the row cannot be encoded: "+err.Error())
			return nil
		}
		t, err := c.topic(ctx, e.At.Topic)
		if err != nil {
			return err
		}
		t.place(e, record.Key)
		m.producersOf(e).checkClock(e, time.Now().UnixMilli())
		if sent := row.SentAt.UnixMilli(); sent > 0 {
			e.Time = min(e.Time, sent)
		}
		if first, ok := earliest[t]; !ok || e.Time < first {
			earliest[t] = e.Time
		}
		e.Seq, e.Kind = m.Checked, sqlstore.KindOfSent(rule, row, !c.cfg.LogOnly())
		if err := x.inbox.take(row, e, record); err != nil {
			return err
		}
		return m.add(e)
	})
	if err != nil {
		return Report{}, err
	}
	// A service that writes in another zone than the session's moves its rows out of the range.
	if !x.period.IsZero() && m.Checked+m.Unsent == 0 && rows.SQL().ZoneAssumed {
		m.rangeUnknown = true
		m.Notes = append(m.Notes, diagnosis.Say("no row was found in this range, but the table's times have no zone, so the check fails; "+
			"set outbox.time_zone to the zone in which the service writes them"))
	}
	since, records := x.period.Since.Time, int64(0)
	add := func(record *entry) error {
		records++
		x.progress("records read", records)
		return m.add(record)
	}
	for t, first := range earliest {
		if created := time.UnixMilli(first); created.Before(since) { // It was published long after its creation.
			since = created
		}
		if !t.exists() {
			m.Notes = append(m.Notes, diagnosis.Say(fmt.Sprintf("topic %q does not exist; check the routes and kafka.bootstrap.servers", t.Topic)))
		}
		if err := t.settle(ctx, c.admin, 90*time.Second); err != nil {
			return Report{}, err
		}
		if err := c.read(ctx, t, -1, first-x.margin, add); err != nil {
			return Report{}, err
		}
	}
	if err := c.readNeighbors(ctx, table, x, since, m); err != nil {
		return Report{}, err
	}
	if unconfirmed {
		m.Notes = append(m.Notes, diagnosis.Say("some rows count as unsent because it is not known whether the log position has passed them; see ").Run("postrider source show"))
	}
	m.progress = x.progress
	err = m.finish(ctx)
	m.noteOvertaken()
	m.noteUnidentified()
	return m.Report, cmp.Or(err, c.registryErr)
}

// readNeighbors covers the same time as the records. It follows them, so that it sees the row of each.
func (c *Checker) readNeighbors(ctx context.Context, table store.Outbox, x scope, since time.Time, m *matcher) error {
	if !x.neighbors {
		return nil
	}
	if !since.IsZero() {
		since = since.Add(-time.Duration(x.margin) * time.Millisecond)
	}
	return table.Scan(ctx, event.Between(since, time.Time{}), func(row *event.EventRow) error {
		if to, failure := c.router.RouteRow(row); failure == nil && row.ID != "" && c.topics[to.Topic] != nil {
			return m.addNeighbor(to.Topic, row.ID)
		}
		return nil
	})
}

func groupOf[T comparable](topic string, v T) uint64 {
	return maphash.String(seed, topic) + 3*maphash.Comparable(seed, v)
}
