package verify

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/postrider/postrider/internal/base/diagnosis"
	"github.com/postrider/postrider/relay/internal/event"
	"github.com/postrider/postrider/relay/internal/kafka/topicread"
	"github.com/postrider/postrider/relay/internal/store"
	"github.com/postrider/postrider/relay/internal/text/credential"
	"github.com/postrider/postrider/relay/internal/text/profile"
)

// maxSampleBytes bounds the events that Compare holds in memory.
const maxSampleBytes = 64 << 20

// CompareOptions bounds a comparison.
type CompareOptions struct {
	Events  int   // the newest of the table, and as many from the log
	Records int64 // the newest of each partition
}

// Comparison is the result of Compare.
type Comparison struct {
	Identical int         `json:"identical"`
	Different int         `json:"different"`
	NotFound  int         `json:"not_found"`
	First     *Difference `json:"first_difference"`
	// Unmatched lists the topics in which no event was found, so that nothing is known about them.
	Unmatched []string         `json:"unmatched_topics"`
	Notes     []diagnosis.Text `json:"notes"`
}

// Proven reports whether events were compared in every topic, and none differed.
func (c *Comparison) Proven() bool {
	return c.Identical > 0 && c.Different == 0 && len(c.Unmatched) == 0
}

func (c *Comparison) differs(d *Difference) {
	c.Different++
	c.First = cmp.Or(c.First, d)
}

// candidate is the record that a relay would publish for an event.
type candidate struct {
	eventID   string
	record    event.Record
	published *kgo.Record

	withCredentials [][]byte // see valuesWithCredentials
}

// Compare sets what a relay would publish beside what another producer has published for the same events. It writes nothing.
func (c *Checker) Compare(ctx context.Context, o CompareOptions) (*Comparison, error) {
	result := &Comparison{Unmatched: []string{}, Notes: []diagnosis.Text{}}
	if err := c.cfg.Cluster.Reach(ctx); err != nil {
		return nil, err
	}
	events, err := c.sample(ctx, o.Events, result)
	if err != nil {
		return nil, err
	}
	var candidates []*candidate
	byTopic := map[string][]*candidate{}
	for _, e := range events {
		x, failure := c.encode(e)
		switch {
		case failure == nil:
			candidates = append(candidates, x)
			byTopic[x.record.Topic] = append(byTopic[x.record.Topic], x)
		case failure.Class == event.ClassUnavailable:
			return nil, unavailable(failure)
		default:
			result.differs(&Difference{EventID: e.ID, Part: "record", Postrider: "rejected: " + failure.Text})
		}
	}
	for _, name := range slices.Sorted(maps.Keys(byTopic)) {
		if err := c.findPublished(ctx, name, byTopic[name], o.Records); err != nil {
			return nil, err
		}
		if !slices.ContainsFunc(byTopic[name], func(x *candidate) bool { return x.published != nil }) {
			result.Unmatched = append(result.Unmatched, name)
		}
	}
	for _, x := range candidates {
		if x.published == nil {
			result.NotFound++
		} else if d := c.difference(x); d != nil {
			result.differs(d)
		} else {
			result.Identical++
		}
	}
	if c.converter != nil && len(c.converter.Inexact()) > 0 {
		result.Notes = append(result.Notes, diagnosis.Say(fmt.Sprintf("Debezium may convert the types of these columns differently, also for values that were not compared: %q", c.converter.Inexact())))
	}
	return result, nil
}

func (c *Checker) encode(e *event.Event) (*candidate, *event.Failure) {
	to, failure := c.router.Route(e)
	if e.Malformed != nil {
		failure = &event.Failure{Text: e.Malformed.Error()}
	}
	if failure != nil {
		return nil, failure
	}
	record, failure := c.encoder.Encode(e, to)
	if failure != nil {
		return nil, failure
	}
	record.Headers = slices.DeleteFunc(record.Headers, func(h event.Header) bool { return credential.Unmistakable(h.Name) })
	return &candidate{eventID: e.ID, record: record, withCredentials: valuesWithCredentials(c.encoder, e, to, record.Value)}, nil
}

// newest keeps the last events that it was given.
type newest struct {
	events []*event.Event
	limit  int
	bytes  int64
}

func (n *newest) add(e *event.Event) error {
	n.events, n.bytes = append(n.events, new(*e)), n.bytes+e.Size()
	for len(n.events) > n.limit || n.bytes > maxSampleBytes && len(n.events) > 1 {
		n.bytes -= n.events[0].Size()
		n.events[0], n.events = nil, n.events[1:]
	}
	return nil
}

// sample returns the newest events of the table and of the unread log, each once.
func (c *Checker) sample(ctx context.Context, limit int, result *Comparison) ([]*event.Event, error) {
	rows, logged := newest{limit: limit}, newest{limit: limit}
	if !c.cfg.LogOnly() {
		outbox, err := store.Open(ctx, c.cfg, store.Read)
		if err != nil {
			return nil, err
		}
		defer func() { _ = outbox.Close() }()
		err = outbox.Scan(ctx, event.Period{}, func(row *event.EventRow) error { return rows.add(&row.Event) })
		return rows.events, err
	}
	if err := store.WalkSnapshot(ctx, c.cfg, func(row *event.EventRow) bool { return rows.add(&row.Event) == nil }); err != nil {
		return nil, err
	}
	read, err := store.WalkUnread(ctx, c.cfg, logged.add)
	if !read {
		result.Notes = append(result.Notes, diagnosis.Say("rows that were deleted at once were not compared; to include them, "+
			"record a log position with ").Run("postrider source reset").Say(", write some events, and compare before a relay starts"))
	}
	inLog := map[string]bool{}
	for _, e := range logged.events {
		inLog[e.ID] = true
	}
	return append(slices.DeleteFunc(rows.events, func(e *event.Event) bool { return inLog[e.ID] }), logged.events...), err
}

// findPublished pairs each candidate with the first record that has its event id. It tries other spellings of the id,
// so that a wrong header format shows as a difference. Records without an id are paired by their value.
func (c *Checker) findPublished(ctx context.Context, name string, candidates []*candidate, window int64) error {
	t, err := c.topic(ctx, name)
	if err != nil || !t.exists() {
		return err
	}
	idHeader := profile.Headers(c.encoder.Profile)[0]
	if c.converter != nil {
		idHeader = c.converter.IDHeader()
	}
	wanted := map[string][]*candidate{}
	for _, x := range candidates {
		identities := []string{string(x.record.Key) + "\x00" + string(x.record.Value)}
		for _, value := range x.withCredentials {
			identities = append(identities, string(x.record.Key)+"\x00"+string(value))
		}
		if i := slices.IndexFunc(x.record.Headers, func(h event.Header) bool { return h.Name == idHeader }); i >= 0 {
			identities = []string{x.eventID, unwrapID(x.record.Headers[i].Value)}
		}
		for _, identity := range identities {
			wanted[identity] = append(wanted[identity], x)
		}
	}
	extents, err := t.Committed(ctx)
	for _, partition := range slices.Sorted(maps.Keys(extents)) {
		extent := topicread.Extent{From: max(extents[partition].From, extents[partition].To-window), To: extents[partition].To}
		err = cmp.Or(err, t.Read(ctx, partition, extent, func(r *kgo.Record) error {
			identity := string(r.Key) + "\x00" + string(r.Value)
			if i := slices.IndexFunc(r.Headers, func(h kgo.RecordHeader) bool { return idHeader != "" && (h.Key == idHeader || h.Key == "id") }); i >= 0 {
				identity = unwrapID(r.Headers[i].Value)
			}
			if i := slices.IndexFunc(wanted[identity], func(x *candidate) bool { return x.published == nil }); i >= 0 {
				wanted[identity][i].published = cloneRecord(r)
			}
			return nil
		}))
	}
	return kafkaError(ctx, name, err)
}

// unwrapID removes what a JSON header converter adds.
func unwrapID(value []byte) string {
	text := string(value)
	if _, payload, found := strings.Cut(text, `,"payload":`); found {
		text = strings.TrimSuffix(payload, "}")
	}
	return strings.Trim(text, `"`)
}

// cloneRecord releases the fetch that a record is part of, and drops credentials and the headers that only name a connector's task.
func cloneRecord(r *kgo.Record) *kgo.Record {
	clone := *r
	clone.Key, clone.Value, clone.Headers = slices.Clone(r.Key), slices.Clone(r.Value), nil
	for _, h := range r.Headers {
		if !strings.HasPrefix(h.Key, connectorHeader) && !credential.Unmistakable(h.Key) {
			clone.Headers = append(clone.Headers, kgo.RecordHeader{Key: strings.Clone(h.Key), Value: slices.Clone(h.Value)})
		}
	}
	return &clone
}
