package ops

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"golang.org/x/sync/semaphore"

	"github.com/postrider/postrider/internal/base/diagnosis"
	"github.com/postrider/postrider/relay/internal/event"
	"github.com/postrider/postrider/relay/internal/ops/deadletters"
	"github.com/postrider/postrider/relay/internal/store"
)

// deadLetterWindow bounds the records that one listing holds.
const deadLetterWindow = 10_000

// GroupDeadLetters gives access to those dead-letter records of a group that came from the outbox's topics.
// The group may also read other services' topics, whose records stay out of reach.
type GroupDeadLetters struct {
	ConsumerGroup
	cfg *store.Target
}

// DeadLetters returns those of a group's dead letters that came from its Topics.
func (gs *Groups) DeadLetters(g ConsumerGroup) GroupDeadLetters { return GroupDeadLetters{g, gs.cfg} }

// DeadLetterPage is part of a listing, oldest first.
type DeadLetterPage struct {
	Letters []DeadLetter `json:"letters"`
	Total   event.Count  `json:"total"`          // on this page and later ones
	Origins []string     `json:"-"`              // the topics that the open ones came from
	Next    string       `json:"next,omitempty"` // the cursor of the next page
	NoTopic bool         `json:"topic_missing"`
	Ignored int          `json:"ignored_records,omitempty"` // in the whole topic, whatever the filter
}

// deadLetterReaders bounds the fetch buffers in the process: every operation reads the whole topic.
var deadLetterReaders = semaphore.NewWeighted(8)

func (g GroupDeadLetters) withTopic(ctx context.Context, f func(*deadletters.Topic) error) error {
	if err := deadLetterReaders.Acquire(ctx, 1); err != nil {
		return err
	}
	defer deadLetterReaders.Release(1)
	topic, err := deadletters.New(g.cfg.Cluster, g.DeadLetterTopic())
	if err != nil {
		return err
	}
	defer topic.Close()
	return f(topic)
}

func (g GroupDeadLetters) covers(l *deadletters.Letter) bool {
	return l.Group == g.Name && slices.Contains(g.Topics, l.Topic)
}

func (g GroupDeadLetters) narrow(f deadletters.Filter) deadletters.Filter {
	if f.Group = g.Name; f.Topic == "" && len(g.Topics) == 1 {
		f.Topic = g.Topics[0]
	}
	return f
}

// deadLetterCursor is a record's time, partition and offset: the order of a listing.
type deadLetterCursor [3]int64

const deadLetterCursorFormat = "%d:%d:%d"

func (c deadLetterCursor) String() string {
	return fmt.Sprintf(deadLetterCursorFormat, c[0], c[1], c[2])
}

// List returns up to limit records after a cursor, which is empty for the first page.
func (g GroupDeadLetters) List(ctx context.Context, f deadletters.Filter, after string, limit int) (DeadLetterPage, error) {
	page := DeadLetterPage{Letters: []DeadLetter{}, Origins: []string{}}
	var last deadLetterCursor
	if after != "" {
		if _, err := fmt.Sscanf(after, deadLetterCursorFormat, &last[0], &last[1], &last[2]); err != nil || last.String() != after {
			return page, diagnosis.Usage.New("after", "is not a cursor").Say("pass next from the previous page")
		}
		f.Since = time.UnixMilli(last[0])
	}
	var letters []deadletters.Letter
	var all int
	err := g.withTopic(ctx, func(topic *deadletters.Topic) (err error) {
		letters, all, err = topic.List(ctx, g.narrow(f), deadLetterWindow)
		page.Ignored = topic.LastScan().Ignored
		return err
	})
	page.NoTopic = NoTopic(err)
	if err != nil && !page.NoTopic {
		return page, err
	}
	for i := range letters {
		l := &letters[i]
		at := deadLetterCursor{l.Time.UnixMilli(), int64(l.Position.Partition), l.Position.Offset}
		if after != "" && slices.Compare(at[:], last[:]) <= 0 {
			continue
		}
		if len(page.Letters) < limit {
			last = at
		}
		if g.covers(l) {
			page.add(l, limit)
		}
	}
	if page.Total.Exact = all == len(letters); !page.Total.Exact || page.Total.Value > int64(limit) {
		page.Next = last.String()
	}
	return page, nil
}

func (p *DeadLetterPage) add(l *deadletters.Letter, limit int) {
	p.Total.Value++
	if len(p.Letters) < limit {
		p.Letters = append(p.Letters, DeadLetterOf(l))
	}
	if l.State == deadletters.Open && !slices.Contains(p.Origins, l.Topic) {
		p.Origins = append(p.Origins, l.Topic)
	}
}

// Get returns the record at PARTITION:OFFSET, or the newest record of an event id.
func (g GroupDeadLetters) Get(ctx context.Context, id string) (*deadletters.Full, error) {
	var found []deadletters.Full
	err := g.withTopic(ctx, func(topic *deadletters.Topic) (err error) {
		found, err = topic.Get(ctx, id)
		return err
	})
	if setup := diagnosis.As(err); err != nil && (setup == nil || setup.Kind != diagnosis.NotFound) {
		return nil, err
	}
	for i := range slices.Backward(found) {
		if g.covers(&found[i].Letter) {
			return &found[i], nil
		}
	}
	return nil, diagnosis.NotFound.New("dead-letter record "+id, "not found for group "+g.Name).
		Say("check the group's list; old records expire with the topic's retention")
}

// Restrict limits an act to the group and to one of the outbox's topics.
func (g GroupDeadLetters) Restrict(act deadletters.Act) (deadletters.Act, error) {
	act.Filter, act.FieldRules = g.narrow(act.Filter), len(g.cfg.Protect.Rules) > 0
	if !slices.Contains(g.Topics, act.Filter.Topic) {
		return act, diagnosis.Usage.New("origin", "must be a topic of this outbox that the group reads").
			Say("use " + strings.Join(g.Topics, " or "))
	}
	return act, nil
}

// Run carries out an act that Restrict returned.
func (g GroupDeadLetters) Run(ctx context.Context, act deadletters.Act) (deadletters.Result, error) {
	var res deadletters.Result
	err := g.withTopic(ctx, func(topic *deadletters.Topic) (err error) {
		res, err = topic.Run(ctx, act)
		return err
	})
	return res, err
}

// Chain is ChainOf for a record that Get returned.
func (g GroupDeadLetters) Chain(ctx context.Context, l *deadletters.Letter) (c Chain, err error) {
	err = g.withTopic(ctx, func(topic *deadletters.Topic) (err error) {
		c, err = ChainOf(ctx, topic, l)
		return err
	})
	return c, err
}

// Oldest returns the oldest of the group's open records from any topic.
func (g GroupDeadLetters) Oldest(ctx context.Context) (oldest deadletters.Letter, err error) {
	err = g.withTopic(ctx, func(topic *deadletters.Topic) error {
		letters, all, err := topic.List(ctx, deadletters.Filter{Group: g.Name}, 1)
		if all > 0 {
			oldest = letters[0]
		}
		return err
	})
	return oldest, err
}

// NoTopic reports whether a topic does not exist.
func NoTopic(err error) bool {
	return errors.Is(err, kerr.UnknownTopicOrPartition) || errors.Is(err, kerr.InvalidTopicException)
}
