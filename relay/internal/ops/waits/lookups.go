package waits

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"slices"
	"strconv"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/postrider/postrider/inbox"
	"github.com/postrider/postrider/inbox/consumer"
	"github.com/postrider/postrider/relay/internal/kafka/topicread"
	"github.com/postrider/postrider/relay/internal/ops"
	"github.com/postrider/postrider/relay/internal/ops/deadletters"
)

// lookups asks Kafka only when a survey needs an answer, and only once.
type lookups struct {
	client *kgo.Client
	admin  *kadm.Client
	known  *ops.Groups
	topics map[string]*topic
	groups map[string]membership
	listed map[int32][]kmsg.ListGroupsResponseGroup // It holds each coordinator's streams and share groups.
	err    error                                    // It is the first error, apart from missing ACLs and deleted topics.
}

func newLookups(client *kgo.Client, known *ops.Groups) *lookups {
	return &lookups{client: client, known: known, admin: kadm.NewClient(client), topics: map[string]*topic{}, groups: map[string]membership{},
		listed: map[int32][]kmsg.ListGroupsResponseGroup{}}
}

func (l *lookups) failed(err error) {
	if !ops.Refused(err) && !ops.NoTopic(err) {
		l.err = cmp.Or(l.err, err)
	}
}

type topic struct {
	reader    *topicread.Reader
	extents   map[int32]topicread.Extent // It is nil if the topic could not be described.
	records   map[[2]int64]*record       // The key is a partition and an offset.
	err       error                      // It says why no record can be read.
	probed    bool
	retention *time.Duration
}

func (l *lookups) topic(ctx context.Context, name string) *topic {
	if l.topics[name] == nil {
		t := &topic{records: map[[2]int64]*record{}}
		if t.reader, t.err = l.known.Topic(ctx, l.client, name); t.err == nil {
			t.reader.Bytes = 16 << 10
			t.extents, t.err = t.reader.Committed(ctx)
		}
		l.failed(t.err)
		l.topics[name] = t
	}
	return l.topics[name]
}

// probe reports a missing ACL before the first delay needs it.
func (l *lookups) probe(ctx context.Context, name string) error {
	t := l.topic(ctx, name)
	if t.err == nil && !t.probed {
		t.probed, t.err = true, l.known.Try(ops.ReadTopic, name, func() error { return t.reader.Probe(ctx, t.extents) })
	}
	return t.err
}

// retention returns zero if it is unlimited or unknown.
func (l *lookups) retention(ctx context.Context, name string) time.Duration {
	t := l.topic(ctx, name)
	if t.retention == nil {
		var own kadm.ResourceConfig
		_ = l.known.Try(ops.DescribeTopicConfigs, name, func() error {
			described, err := l.admin.DescribeTopicConfigs(ctx, name)
			own, _ = described.On(name, nil)
			return cmp.Or(err, own.Err)
		})
		t.retention = new(topicread.Retention(own.Configs))
	}
	return *t.retention
}

// record identifies an event without its payload.
type record struct {
	offset, originOffset         int64
	written                      time.Time
	id, eventType, key, copiedBy string
	skipped                      bool
}

func (r *record) isCopy(group string) bool { return r.copiedBy == group }

var errFound = errors.New("record found")

// first returns the first readable record from a wait's offset on, or nil.
func (l *lookups) first(ctx context.Context, w Wait) (*record, error) {
	t, at := l.topic(ctx, w.Topic), [2]int64{int64(w.Partition), w.Offset}
	if r, known := t.records[at]; known || t.err != nil {
		return r, t.err
	}
	unread := t.extents[w.Partition]
	unread.From = max(unread.From, w.Offset)
	var found *record
	err := l.known.Try(ops.ReadTopic, w.Topic, func() error {
		return t.reader.Read(ctx, w.Partition, unread, func(r *kgo.Record) error {
			found = identify(r)
			return errFound
		})
	})
	if found == nil && err != nil {
		l.failed(err)
		return nil, err
	}
	t.records[at] = found
	return found, nil
}

func identify(r *kgo.Record) *record {
	event, headers := inbox.Record{Value: r.Value}, map[string]string{}
	for _, h := range r.Headers {
		event.Headers, headers[h.Key] = append(event.Headers, inbox.Header{Name: h.Key, Value: h.Value}), string(h.Value)
	}
	id, _ := inbox.IDSource{}.ID(event)
	origin, _ := strconv.ParseInt(headers[consumer.HeaderOffset], 10, 64)
	return &record{offset: r.Offset, originOffset: origin, written: r.Timestamp.UTC(), id: unquote(id), key: inbox.KeyText(r.Key), copiedBy: headers[consumer.HeaderGroup],
		eventType: unquote(cmp.Or(headers["event_type"], headers["ce_type"], headers["eventType"])), skipped: deadletters.IsSkipped(r)}
}

// unquote returns the text of a header that was written as JSON, so that an id matches its outbox row.
func unquote(text string) string {
	_ = json.Unmarshal([]byte(text), &text) // Anything but a JSON string leaves it unchanged.
	return text
}

// membership is the zero value during a rebalance, and if the group cannot be described.
type membership struct {
	none     bool
	assigned kadm.TopicsSet
}

// mayRead is false for an offset that is left from a topic to which the group no longer subscribes.
func (m membership) mayRead(topic string) bool {
	return len(m.assigned) == 0 || len(m.assigned[topic]) > 0
}

func (l *lookups) members(ctx context.Context, group string) membership {
	m, known := l.groups[group]
	if known {
		return m
	}
	classic, _ := l.admin.DescribeGroups(ctx, group)
	g := classic[group]
	state, assigned := g.State, g.AssignedPartitions()
	if g.Err != nil || state == "Dead" { // A group that uses KIP-848 needs another request.
		newer, _ := l.admin.DescribeConsumerGroups(ctx, group)
		described := newer[group]
		if state, assigned = described.State, described.AssignedPartitions(); described.Err != nil || state == "" {
			state, assigned = l.streamsOrShare(ctx, g).GroupState, nil
		}
	}
	if m.none = state == "Empty"; state == "Stable" {
		m.assigned = assigned
	}
	l.groups[group] = m
	return m
}

func (l *lookups) isShareGroup(ctx context.Context, group string) bool {
	classic, _ := l.admin.DescribeGroups(ctx, group)
	return l.streamsOrShare(ctx, classic[group]).GroupType == "share"
}

// streamsOrShare finds a group in its coordinator's listing, or returns the zero value. Describing a streams or share
// group would need ACLs on all of its topics.
//
// Only Kafka 4 answers that a classic group is not found. Older brokers have no such groups, and are not asked, because
// some log a denial for each group that a listing hides.
func (l *lookups) streamsOrShare(ctx context.Context, g kadm.DescribedGroup) (none kmsg.ListGroupsResponseGroup) {
	if !errors.Is(g.Err, kerr.GroupIDNotFound) {
		return none
	}
	coordinator := g.Coordinator.NodeID
	listed, asked := l.listed[coordinator]
	if !asked {
		request := kmsg.NewPtrListGroupsRequest()
		request.TypesFilter = []string{"streams", "share"}
		if response, err := request.RequestWith(ctx, l.client.Broker(int(coordinator))); err == nil {
			listed = response.Groups
		}
		l.listed[coordinator] = listed
	}
	if i := slices.IndexFunc(listed, func(found kmsg.ListGroupsResponseGroup) bool { return found.Group == g.Group }); i >= 0 {
		return listed[i]
	}
	return none
}
