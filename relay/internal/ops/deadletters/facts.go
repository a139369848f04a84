package deadletters

import (
	"cmp"
	"context"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/postrider/postrider/relay/internal/deadfacts"
)

func init() {
	deadfacts.Of = func(letter any) deadfacts.Letter { return letter.(*Letter).facts }
	deadfacts.LastScan = func(topic any) deadfacts.Scan {
		return *cmp.Or(topic.(*Topic).lastScan.Load(), &deadfacts.Scan{})
	}
}

// scan is reader.letters for the whole topic, and remembers how many records it ignored.
func (t *Topic) scan(ctx context.Context, r *reader, parts map[int32]extent, each func(*Letter, *kgo.Record) error) error {
	err := r.letters(ctx, parts, each)
	if err == nil {
		t.lastScan.Store(&deadfacts.Scan{Ignored: r.ignored})
	}
	return err
}

func tally(origins map[string]deadfacts.Origin, l *Letter) {
	o := origins[l.Topic]
	if l.State == Open {
		o.Open++
		o.NonBlocking = o.NonBlocking || l.facts.NonBlocking()
	}
	if l.EventID != "" {
		o.EventIDs = append(o.EventIDs[max(0, len(o.EventIDs)+1-deadfacts.MaxEventIDs):], l.EventID)
	}
	origins[l.Topic] = o
}

func (t *Topic) rememberSelection(r *reader, selected []stub) {
	scan := &deadfacts.Scan{Ignored: r.ignored}
	for i := range selected {
		scan.Selected.Add(selected[i].facts)
	}
	t.lastScan.Store(scan)
}
