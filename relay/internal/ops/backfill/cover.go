package backfill

import (
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/postrider/postrider/internal/base/diagnosis"
	"github.com/postrider/postrider/internal/base/shellquote"
)

// maxListed bounds the lines of Plan.Missing.
const maxListed = 10

// coverage follows the receipts through one gap.
type coverage struct {
	last    *entry // the latest one with a receipt
	turn    int64
	spare   int64 // Each replayed event's original had an offset, and may have had a marker.
	tooOld  int64
	started bool
}

// cover finds what the history lacks, and sorts the records for sending.
func (p *Plan) cover(ctx context.Context, h *history, horizon time.Time) error {
	covered := make([]coverage, len(p.windows))
	for i, w := range p.windows {
		covered[i].spare, covered[i].started = 2*w.replayed, w.before
	}
	p.Missing = append(p.Missing, h.unusable...)
	err := h.inGaps.Drain(ctx, func(e *entry) error {
		w, c := p.windows[e.Window], &covered[e.Window]
		if !e.Inferred {
			if c.last != nil && c.last.Offset == e.Offset {
				if c.last.Sum != e.Sum {
					return earlierTopic(place{w.Topic, w.Partition}, fmt.Sprintf("two events claim offset %d", e.Offset))
				}
				return nil // The row is in the table and in an archive, or in two of those.
			}
			p.reach(w, c, e.Offset, h.markers)
			c.last, c.started = e, true
		}
		if e.Record == nil {
			return nil
		} else if time.UnixMilli(e.Time).Before(horizon) { // The consumer would make it a dead letter.
			if !e.Replayed {
				c.tooOld++
			}
			return nil
		}
		c.turn = max(c.turn, e.Time)
		e.Turn = c.turn
		w.left++
		return p.records.Add(e)
	})
	for i, w := range p.windows {
		if !w.HasGap() || !w.known {
			continue
		}
		if name := h.unread[w.Topic]; name != "" {
			p.lacks(w, "outbox %s publishes there too, and is not read", name)
		}
		p.reach(w, &covered[i], w.LogStart, h.markers)
		if n := covered[i].tooOld; n > 0 {
			p.lacks(w, "the inbox was pruned, so it cannot tell whether %d of the events were applied", n)
		}
		if offset, found := h.sample.firstUnknown(place{w.Topic, w.Partition}); found {
			p.lacks(w, "no row has the event at offset %d, so the gap may have had others like it", offset)
		}
	}
	return err
}

// reach accounts for the offsets between the last receipt and the next.
func (p *Plan) reach(w *window, c *coverage, next, markers int64) {
	from := w.Position
	if c.last != nil {
		from = c.last.Offset + 1
	}
	if !c.started {
		markers = 0
	}
	if unexplained := next - from - markers; unexplained > c.spare {
		p.lacks(w, "no row has the offsets %d to %d", from, next-1)
	} else if unexplained > 0 {
		c.spare -= unexplained
	}
}

func (p *Plan) lacks(w *window, format string, args ...any) {
	if len(p.Missing) < maxListed {
		p.Missing = append(p.Missing, fmt.Sprintf("%s[%d]: ", w.Topic, w.Partition)+fmt.Sprintf(format, args...))
	} else if len(p.Missing) == maxListed {
		p.Missing = append(p.Missing, "and more")
	}
}

func (p *Plan) refusal() error {
	sources := "add the archives of pruned events with --archive"
	for _, o := range p.job.Outboxes {
		if dir := o.Retention.ArchiveDir; dir != "" && len(p.job.Archives) == 0 {
			sources += " " + shellquote.Word(dir)
			break
		}
	}
	switch {
	case len(p.Gaps) == 0 && len(p.LeftAlone) > 0:
		return diagnosis.Conflict.New("history", "has no event of "+strings.Join(p.LeftAlone, " or ")).
			Say("use the configuration of the outbox that publishes there\n" + sources)
	case len(p.Missing) > 0 && !p.job.AllowIncomplete:
		return diagnosis.Conflict.New("history", "is incomplete: "+strings.Join(p.Missing, "; ")).
			Say(sources + "\nif other outboxes of the configuration publish to the topic, add --all-outboxes\n" +
				"if those were aborted records or erased events, or the group can do without them, add --allow-incomplete")
	}
	return nil
}
