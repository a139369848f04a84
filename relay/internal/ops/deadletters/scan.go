package deadletters

import (
	"cmp"
	"context"
	"fmt"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/postrider/postrider/inbox/consumer"
)

// Scan describes one read of a whole topic.
type Scan struct {
	Ignored  int // These records are neither dead letters nor audit records.
	Selected Selection
	Origins  map[string]Origin // List sets it, by topic, for all that its filter selects in any state.
}

// Origin summarizes the dead letters that came from one topic.
type Origin struct {
	Open        int64
	NonBlocking bool     // Some open ones do not block their keys.
	EventIDs    []string // These were read last, so their outbox rows are the least likely to be pruned.
}

// MaxEventIDs bounds Origin.EventIDs.
const MaxEventIDs = 20

// IgnoredNote explains Ignored to an operator.
func (s Scan) IgnoredNote(topic string) string {
	noun := "records"
	if s.Ignored == 1 {
		noun = "record"
	}
	return fmt.Sprintf("ignored %d %s in %s without the header %s", s.Ignored, noun, topic, consumer.HeaderClass)
}

// LastScan describes the latest List, Get or Run.
func (t *Topic) LastScan() Scan { return *cmp.Or(t.lastScan.Load(), &Scan{}) }

// scan is reader.letters for the whole topic, and remembers how many records it ignored.
func (t *Topic) scan(ctx context.Context, r *reader, parts map[int32]extent, each func(*Letter, *kgo.Record) error) error {
	err := r.letters(ctx, parts, each)
	if err == nil {
		t.lastScan.Store(&Scan{Ignored: r.ignored})
	}
	return err
}

func tally(origins map[string]Origin, l *Letter) {
	o := origins[l.Topic]
	if l.State == Open {
		o.Open++
		o.NonBlocking = o.NonBlocking || l.Facts.NonBlocking()
	}
	if l.EventID != "" {
		o.EventIDs = append(o.EventIDs[max(0, len(o.EventIDs)+1-MaxEventIDs):], l.EventID)
	}
	origins[l.Topic] = o
}

func (t *Topic) rememberSelection(r *reader, selected []stub) {
	scan := &Scan{Ignored: r.ignored}
	for i := range selected {
		scan.Selected.Add(selected[i].facts)
	}
	t.lastScan.Store(scan)
}
