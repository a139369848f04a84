package facts

import (
	"context"
	"errors"
	"fmt"
	"hash/fnv"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/postrider/postrider/relay/internal/kafka/control"
	"github.com/postrider/postrider/relay/internal/kafka/progress"
	"github.com/postrider/postrider/relay/internal/record/fields"
	"github.com/postrider/postrider/relay/internal/task"
)

// Options say what a relay does with its outbox's facts.
type Options struct {
	// Rules are recorded, and checked against those of earlier relays. They may be nil.
	Rules *fields.Rules
	// MayShare reports whether a new outbox may join another's topic. If it is nil, no topic is checked.
	MayShare func(outbox string) bool
	// SameTable reports whether another outbox name is bound to this relay's table. It may be nil.
	SameTable func(ctx context.Context, outbox string) bool
	// DeadLetterTopic is exempt. Outboxes often share it, and its records have no order by partition.
	DeadLetterTopic string
	// Used lists topics that an earlier release has published to, and Fits tells which others it may have. Both may be nil.
	Used func(context.Context) []string
	Fits func(topic string) bool
	// OnGrown hears how many topics have partitions that get no keys. It may be nil.
	OnGrown func(topics int)
	// Optional is for a relay without lanes, which goes on publishing when its control topic is unavailable.
	Optional bool
}

// Book is a relay's copy of the facts. Until it is opened, it remembers and refuses nothing. A nil Book is never opened.
type Book struct {
	Options
	topic   *control.Topic
	changed chan struct{} // wakes Watch

	// turn is held for all requests. It guards these fields, and is needed beside mu to change those below it.
	turn    chan struct{}
	next    int64           // the offset to read on from
	unsaved map[string]bool // These keys are known, but not in the control topic.
	grown   map[Topic]bool  // These are logged.
	isNew   bool            // The outbox had never published when the Book was opened.
	recheck bool            // The relay has begun to publish, and the next good read must check its rules.

	mu      sync.Mutex
	known   Set
	readAt  time.Time // when the latest read began
	open    bool
	waited  bool  // The relay may have stood by since its rules were checked.
	refusal error // Its rules have failed that check.
}

// NewBook makes no request.
func NewBook(topic *control.Topic, o Options) *Book {
	return &Book{Options: o, topic: topic, changed: make(chan struct{}, 1), turn: make(chan struct{}, 1)}
}

// inTurn limits work to request.timeout.ms. A read that takes longer goes on where it was at the next attempt.
func (b *Book) inTurn(ctx context.Context, work func(context.Context) error) error {
	ctx, cancel := b.topic.Conn.UntilStop(ctx, b.topic.Conn.Stretch(b.topic.Conn.Config.RequestTimeout))
	defer cancel()
	select {
	case b.turn <- struct{}{}:
		defer func() { <-b.turn }()
		return work(ctx)
	case <-ctx.Done():
		return fmt.Errorf("wait for the control topic: %w", ctx.Err())
	}
}

func (b *Book) locked(change func()) {
	b.mu.Lock()
	defer b.mu.Unlock()
	change()
}

func (b *Book) read(ctx context.Context) (err error) {
	began := time.Now()
	b.next, err = b.topic.ReadFacts(ctx, b.next, func(key string) {
		delete(b.unsaved, key)
		b.locked(func() { b.known.add(key) })
	})
	if err != nil {
		return err
	}
	b.locked(func() { b.readAt = began })
	if b.recheck {
		b.recheck = false
		b.refuseStaleRules()
	}
	return nil
}

func (b *Book) refuseStaleRules() {
	if refusal := b.checkRules(); refusal != nil {
		b.locked(func() { b.refusal = refusal })
		task.Signal(b.changed)
	}
}

// save writes the facts that the control topic lacks, and only then relies on them.
func (b *Book) save(ctx context.Context, keys []string) error {
	keys = slices.DeleteFunc(slices.Compact(slices.Sorted(slices.Values(keys))), func(key string) bool { return b.known.keys[key] && !b.unsaved[key] })
	err := write(ctx, b.topic, keys)
	if err != nil && !b.Optional {
		return err
	}
	for _, key := range keys {
		b.locked(func() { b.known.add(key) })
		if delete(b.unsaved, key); err != nil {
			b.unsaved[key] = true
		}
	}
	return nil
}

func (b *Book) checkRules() error {
	if b.Rules == nil {
		return nil
	}
	return b.Rules.Check(b.known.fields)
}

// Check fails if Open would refuse the rules. It changes nothing in Kafka.
func (b *Book) Check(ctx context.Context) error {
	if b == nil {
		return nil
	}
	return b.inTurn(ctx, func(ctx context.Context) error {
		if err := b.read(ctx); err != nil {
			return err
		}
		return b.checkRules()
	})
}

// Open refuses rules that have lost a field, and otherwise records them. unbound means that this relay is about to bind a
// free name. Call it again once the control topic was recreated, and it writes what the old one had.
func (b *Book) Open(ctx context.Context, unbound bool) error {
	if b == nil {
		return nil
	}
	return b.inTurn(ctx, func(ctx context.Context) error {
		if b.open || b.unsaved == nil {
			b.next, b.unsaved = 0, map[string]bool{}
			maps.Copy(b.unsaved, b.known.keys)
		}
		if err := b.read(ctx); err != nil {
			return err
		} else if err := b.checkRules(); err != nil {
			return err
		}
		keys, err := b.firstFacts(ctx, unbound && !b.open)
		if err == nil {
			err = b.save(ctx, slices.AppendSeq(keys, maps.Keys(b.unsaved)))
		}
		if err != nil {
			return err
		}
		b.isNew = b.isNew || b.known.isNew()
		b.locked(func() { b.open, b.waited = true, b.Optional })
		task.Signal(b.changed)
		return nil
	})
}

// firstFacts returns those that a relay knows before it has published.
func (b *Book) firstFacts(ctx context.Context, unbound bool) (keys []string, err error) {
	if b.Rules != nil {
		for _, f := range b.Rules.Protected() {
			keys = append(keys, progress.Fact{Type: f.Type, Path: f.Path}.Key())
		}
	}
	if unbound {
		return append(keys, progress.Fact{New: true}.Key()), nil
	} else if b.known.born || len(b.known.counts) > 0 || b.Used == nil {
		return keys, nil
	}
	inherited, err := b.inheritedCounts(ctx)
	return append(keys, inherited...), err
}

// Digest goes into the lanes' metadata, and differs if the protected fields do. It is empty only for a nil Book.
func (b *Book) Digest() string {
	if b == nil {
		return ""
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	var sum uint32
	for _, f := range b.known.fields {
		h := fnv.New32a()
		_, _ = h.Write([]byte(f.String()))
		sum += h.Sum32()
	}
	return fmt.Sprintf("%x", sum)
}

// Inherit is called before a relay takes lanes over. It fails if their owners knew of a protected field that this relay's rules
// lack, as when it has stood by since before that rule. An earlier release has hashed keys over all partitions, so they
// would move back if this relay did not.
func (b *Book) Inherit(ctx context.Context, lanes map[int32]control.Offset) error {
	own, earlier, differs := b.Digest(), false, false
	for _, o := range lanes {
		earlier = earlier || o.Metadata.Run != "" && o.Metadata.Facts == ""
		differs = differs || o.Metadata.Facts != "" && o.Metadata.Facts != own
	}
	if b == nil || !earlier && !differs {
		return nil
	}
	return b.inTurn(ctx, func(ctx context.Context) error {
		if err := errors.Join(b.read(ctx), b.checkRules()); err != nil || !earlier {
			return err
		}
		return b.adoptAll(ctx)
	})
}
