// Package backfill fills a consumer group's gaps from outboxes and their archives, through the group's replay topic.
package backfill

import (
	"cmp"
	"context"
	"database/sql"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/postrider/postrider/relay/internal/kafka/cluster"
	"github.com/postrider/postrider/relay/internal/ops/extsort"
	"github.com/postrider/postrider/relay/internal/ops/inboxtable"
	"github.com/postrider/postrider/relay/internal/ops/positions"
	"github.com/postrider/postrider/relay/internal/store"
)

// Job is a group, and the history that it may get.
type Job struct {
	Positions *positions.Group
	Inbox     inboxtable.Group
	// InboxIn is Inbox within a transaction.
	InboxIn func(*sql.Tx) inboxtable.Group
	Cluster *cluster.Access
	Client  *kgo.Client

	Outboxes        []*store.Target
	Others          []*store.Target // These are not read, so the history is incomplete if they publish to its topics.
	Archives        []string
	AllowIncomplete bool
	DryRun          bool

	Progress func(Progress)
	Warn     func(string)
}

// Progress is how far a job has got.
type Progress struct {
	Read        int64 // rows of the history
	Done, Total int64 // events
	// Stalled is set while the group makes no progress in its replay topic. It names the first unread record.
	Stalled string
}

// Gap is a range of deleted offsets. Its JSON form is public.
type Gap struct {
	Topic     string `json:"topic"`
	Partition int32  `json:"partition"`
	First     int64  `json:"first_offset"`
	Last      int64  `json:"last_offset"`
	Events    int64  `json:"events"`
}

// Plan holds the rebuilt records in the order in which they are sent. The caller closes it.
type Plan struct {
	Gaps      []Gap
	LeftAlone []string // topics with gaps, of which the history has no event
	Missing   []string // what the history lacks

	job     *Job
	windows []*window
	records extsort.Sorter[entry]
}

// window is a partition of a topic that has a gap.
type window struct {
	*positions.Window
	known    bool  // The history has events of its topic.
	before   bool  // It has one from before the position.
	replayed int64 // the events whose first receipts are lost, and may be in the gap
	left     int64 // the events that have not been in a batch yet
}

func (w *window) inGap(offset int64) bool { return w.Position <= offset && offset < w.LogStart }

// entry is an event at its place in a gap. Fields are exported for encoding/gob.
type entry struct {
	Window   int
	Offset   int64
	Inferred bool   // Offset is only an upper bound; see placeReplayed.
	Sum      uint64 // of the event id
	Time     int64  // of the original record, in milliseconds
	Turn     int64  // Time, but never below that of the partition's previous entry
	Replayed bool
	Record   []byte // It is nil if the entry only shows that the offset is accounted for.
	Identity inboxtable.Identity
}

func entries(compare func(a, b *entry) int) extsort.Sorter[entry] {
	return extsort.Sorter[entry]{Compare: compare, Limit: extsort.RunEntries, Bytes: func(e *entry) int { return 2 * len(e.Record) }}
}

func byOffset(a, b *entry) int {
	if a.Window != b.Window || a.Offset != b.Offset || a.Inferred == b.Inferred {
		return cmp.Or(cmp.Compare(a.Window, b.Window), cmp.Compare(a.Offset, b.Offset))
	} else if a.Inferred {
		return 1
	}
	return -1
}

// byTurn interleaves partitions as a live consumer saw them, because a handler may need another topic's event first.
func byTurn(a, b *entry) int { return cmp.Or(cmp.Compare(a.Turn, b.Turn), byOffset(a, b)) }

// Plan reads the history for the gaps among the windows. It changes nothing.
func (j *Job) Plan(ctx context.Context, windows []*positions.Window) (_ *Plan, err error) {
	p := &Plan{Gaps: []Gap{}, LeftAlone: []string{}, Missing: []string{}, job: j, records: entries(byTurn)}
	for _, w := range windows {
		if slices.ContainsFunc(windows, func(other *positions.Window) bool { return other.Topic == w.Topic && other.HasGap() }) {
			p.windows = append(p.windows, &window{Window: w})
		}
	}
	h := newHistory(j, p.windows)
	defer h.close()
	defer func() {
		if err != nil {
			p.Close()
		}
	}()
	var horizon time.Time
	if horizon, err = j.Inbox.Horizon(ctx); err != nil {
		return nil, err
	}
	if err = h.read(ctx); err != nil {
		return nil, err
	}
	if err = p.cover(ctx, h, horizon); err != nil {
		return nil, err
	}
	for _, w := range p.windows {
		if w.HasGap() && w.known {
			p.Gaps = append(p.Gaps, Gap{w.Topic, w.Partition, w.Position, w.LogStart - 1, w.left})
		} else if w.HasGap() && !slices.Contains(p.LeftAlone, w.Topic) {
			p.LeftAlone = append(p.LeftAlone, w.Topic)
		}
	}
	if err = p.refusal(); err != nil {
		return nil, err
	}
	return p, nil
}

// Events counts those in all gaps, including any that the group has had.
func (p *Plan) Events() (n int64) {
	for _, gap := range p.Gaps {
		n += gap.Events
	}
	return n
}

// Close removes the temporary file.
func (p *Plan) Close() { p.records.Close() }
