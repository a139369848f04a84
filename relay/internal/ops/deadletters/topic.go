package deadletters

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"math"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/postrider/postrider/inbox"
)

// Clients makes Kafka clients for one cluster.
type Clients interface {
	Client(more ...kgo.Opt) (*kgo.Client, error)
	TransactionTimeout() time.Duration // 0 unless it is configured
}

// Suffixes of the topics that belong to a consumer group.
const (
	deadSuffix   = ".dead"
	replaySuffix = ".replay"
)

// TopicOf is the dead-letter topic of a consumer group that names no other.
func TopicOf(group string) string { return group + deadSuffix }

// Topic is one dead-letter topic. It is safe for use by many goroutines.
type Topic struct {
	name    string
	clients Clients
	c       *kgo.Client

	lastScan atomic.Pointer[Scan]
}

// New makes a client and asks nothing yet. The caller closes the topic.
func New(clients Clients, name string) (*Topic, error) {
	c, err := clients.Client()
	if err != nil {
		return nil, fmt.Errorf("create a Kafka client: %w", err)
	}
	return &Topic{name: name, clients: clients, c: c}, nil
}

// Close ends the connections.
func (t *Topic) Close() { t.c.Close() }

// Filter selects letters. The zero value selects every open one.
type Filter struct {
	IDs    []string // event ids, or positions as PARTITION:OFFSET
	States []State  // none: Open
	Type   string
	Key    string // as it is, or as inbox.KeyText spells it
	Topic  string // where the event was read
	Group  string
	Class  string
	Error  string    // text in the reason
	After  string    // List starts after the letter at this PARTITION:OFFSET
	Since  time.Time // written at or after it, by the topic's time; zero: any
}

// selects says whether a letter is meant, but for its state.
func (f *Filter) selects(l *Letter) bool {
	named := len(f.IDs) == 0 || l.EventID != "" && slices.Contains(f.IDs, l.EventID) || slices.Contains(f.IDs, l.Position.String())
	return named && matches(f.Type, l.Type) && matches(f.Topic, l.Topic) && matches(f.Group, l.Group) && matches(f.Class, l.Class) &&
		f.hasKey(l) && !l.Time.Before(f.Since) && strings.Contains(l.Reason, f.Error)
}

func (f *Filter) hasKey(l *Letter) bool {
	return f.Key == "" || l.Key != nil && (string(l.Key) == f.Key || inbox.KeyText(l.Key) == f.Key)
}

func (f *Filter) wants(s State) bool {
	if len(f.States) == 0 {
		return s == Open
	}
	return slices.Contains(f.States, s)
}

func matches(want, have string) bool { return want == "" || want == have }

// names says whether a word of a command line means the letter.
func names(id string, l *Letter) bool {
	return id == l.EventID && id != "" || id == l.Position.String()
}

// List returns the oldest limit letters that f selects, by the topic's time, and how many it selects in all. It reads
// the topic twice, and holds no more than the letters that it returns and a few bytes for each that is not open.
func (t *Topic) List(ctx context.Context, f Filter, limit int) (letters []Letter, all int, err error) {
	r, err := newReader(ctx, t.c, t.name)
	if err != nil {
		return nil, 0, t.explain(err)
	}
	parts, err := r.Committed(ctx)
	if err != nil {
		return nil, 0, t.explain(err)
	}
	after, err := r.letterAt(ctx, parts, f.After)
	if err != nil {
		return nil, 0, t.explain(err)
	}
	oldest := func() {
		slices.SortFunc(letters, byAge)
		letters = letters[:min(len(letters), limit)]
	}
	origins := map[string]Origin{}
	err = r.letters(ctx, parts, func(l *Letter, _ *kgo.Record) error {
		if !f.selects(l) {
			return nil
		}
		if tally(origins, l); !f.wants(l.State) || after != nil && byAge(*l, *after) <= 0 {
			return nil
		}
		all++
		if letters = append(letters, *l); len(letters) >= 2*limit+100 {
			oldest()
		}
		return nil
	})
	if err != nil {
		return nil, 0, t.explain(err)
	}
	t.lastScan.Store(&Scan{Ignored: r.ignored, Origins: origins})
	if oldest(); len(letters) == 0 { // The expiry needs another ACL, which a mere count should not.
		return letters, all, nil
	}
	expires := t.expiry(ctx)
	for i := range letters {
		expires(&letters[i])
	}
	return letters, all, nil
}

func byAge(a, b Letter) int { return cmp.Or(a.Time.Compare(b.Time), a.Position.compare(b.Position)) }

// letterAt returns nil for an empty position.
func (r *reader) letterAt(ctx context.Context, parts map[int32]extent, position string) (*Letter, error) {
	if position == "" {
		return nil, nil
	}
	at, ok := parsePosition(position)
	if e := parts[at.Partition]; !ok || at.Offset < e.From || at.Offset >= e.To {
		return nil, notThere(r.Topic, position)
	}
	found, err := r.fetchAll(ctx, []Position{at})
	if err != nil {
		return nil, err
	}
	return new(read(found[0])), nil
}

// expiry returns a function that sets Letter.Expires, if this user may read the topic's retention.
func (t *Topic) expiry(ctx context.Context) func(*Letter) {
	var ms int64
	found, _ := kadm.NewClient(t.c).DescribeTopicConfigs(ctx, t.name)
	for _, of := range found {
		for _, c := range of.Configs {
			if c.Key == "retention.ms" {
				ms, _ = strconv.ParseInt(c.MaybeValue(), 10, 64)
			}
		}
	}
	return func(l *Letter) {
		if ms > 0 && ms < math.MaxInt64/int64(time.Millisecond) {
			l.Expires = l.Time.Add(time.Duration(ms) * time.Millisecond)
		}
	}
}

// Full is a letter with what it carries.
type Full struct {
	Letter
	Headers []kgo.RecordHeader // the event's own
	Payload []byte
}

// Get returns the letters of an event id, or the one at a position, in the topic's order: the newest is the last, at
// most 10. An error is of kind NotFound when there is none.
func (t *Topic) Get(ctx context.Context, id string) ([]Full, error) {
	const most = 10
	r, err := newReader(ctx, t.c, t.name)
	if err != nil {
		return nil, t.explain(err)
	}
	parts, err := r.Committed(ctx)
	if err != nil {
		return nil, t.explain(err)
	}
	var found []Full
	err = t.scan(ctx, r, parts, func(l *Letter, rec *kgo.Record) error {
		if !names(id, l) {
			return nil
		}
		x := Full{Letter: *l, Payload: slices.Clone(rec.Value)}
		for _, h := range rec.Headers {
			if !strings.HasPrefix(h.Key, deadPrefix) && !strings.HasPrefix(h.Key, replayPrefix) {
				x.Headers = append(x.Headers, kgo.RecordHeader{Key: h.Key, Value: slices.Clone(h.Value)})
			}
		}
		if found = append(found, x); len(found) > most {
			found = found[1:]
		}
		return nil
	})
	if err != nil {
		return nil, t.explain(err)
	}
	if len(found) == 0 {
		return nil, notThere(t.name, id)
	}
	slices.SortFunc(found, func(a, b Full) int { return a.Time.Compare(b.Time) })
	expires := t.expiry(ctx)
	for i := range found {
		expires(&found[i].Letter)
		if err := r.audited(ctx, &found[i].Letter, parts); err != nil {
			return nil, t.explain(err)
		}
	}
	return found, nil
}

// ledger says which letters of one partition are not open.
type ledger map[int64]State

// letters hands each letter of the topic to each, one partition after the other, in order, with its state. The record's
// memory must not be kept.
func (r *reader) letters(ctx context.Context, parts map[int32]extent, each func(*Letter, *kgo.Record) error) error {
	for _, partition := range slices.Sorted(maps.Keys(parts)) {
		closed := ledger{}
		err := r.Read(ctx, partition, parts[partition], func(rec *kgo.Record) error {
			if a, ok := readAudit(rec); ok {
				closed[a.of.Offset] = a.state
			}
			return nil
		})
		if err != nil {
			return err
		}
		err = r.Read(ctx, partition, parts[partition], func(rec *kgo.Record) error {
			if _, ok := readAudit(rec); ok {
				return nil
			}
			if !dead(rec) {
				r.ignored++
				return nil
			}
			l := read(rec)
			if state, ok := closed[rec.Offset]; ok {
				l.State = state
			}
			return each(&l, rec)
		})
		if err != nil {
			return err
		}
	}
	return nil
}

// errEnough ends a read early.
var errEnough = errors.New("enough")

// audited fills in who closed a letter, and when.
func (r *reader) audited(ctx context.Context, l *Letter, parts map[int32]extent) error {
	if l.State == Open {
		return nil
	}
	after := extent{From: l.Position.Offset + 1, To: parts[l.Position.Partition].To}
	err := r.Read(ctx, l.Position.Partition, after, func(rec *kgo.Record) error {
		if a, ok := readAudit(rec); ok && a.of == l.Position {
			l.By, l.At, l.Why = a.by, a.at, a.why
			return errEnough
		}
		return nil
	})
	if errors.Is(err, errEnough) {
		return nil
	}
	return err
}
