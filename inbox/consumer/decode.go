package consumer

import (
	"strconv"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/postrider/postrider/inbox"
	"github.com/postrider/postrider/internal/copytopic"
	"github.com/postrider/postrider/internal/replaytime"
)

// maxParkedID is the limit of the table of parked events, in bytes; an event with a longer id stands there
// by its place.
const maxParkedID = 255

// job is an item with what its record says.
type job struct {
	item     *item
	event    Event
	record   inbox.Record // the event as the fence sees it
	id       string       // by which the table of parked events knows it
	past     int          // attempts before it came here
	first    time.Time    // when it first failed, before it came here
	back     bool         // it was parked, and comes to be applied: that ends its parking
	drop     bool         // a person discarded it: end its parking, handle nothing
	releases bool         // with drop: it stands for the parked events of its key before its offset
	broken   error        // it cannot be handled at all
	limit    *time.Timer  // cancels its batch if it is slow

	originTime  time.Time // the timestamp of the record where the event was first read
	parkedAsNew bool      // the inbox took it for new when this copy was written
}

// pass says that the event is to be handled without a fence.
func (j *job) pass() bool { return j.event.ID == "" }

// read decodes an item.
func (c *Consumer) read(p *partition, it *item) *job {
	r := it.record
	e := Event{
		Key: r.Key, Payload: r.Value, Time: r.Timestamp,
		Topic: r.Topic, Partition: r.Partition, Offset: r.Offset,
		Headers: make([]Header, 0, len(r.Headers)),
	}
	j := &job{item: it, back: p.source.kind != origin, originTime: r.Timestamp}
	for _, h := range r.Headers {
		if j.back && j.own(&e, h) {
			continue
		}
		j.originTime = replaytime.Earliest(j.originTime, h.Key, h.Value)
		e.Headers = append(e.Headers, Header{Name: h.Key, Value: h.Value})
	}
	describe(&e, c.o.TypeHeaders)
	e.Attempt = j.past + it.attempt + 1
	undecodable := unwrap(&e, c.o.ID)
	j.record = inbox.Record{
		Topic: e.Topic, Partition: e.Partition, Offset: e.Offset, Time: e.Time,
		Key: e.Key, Value: e.Payload, Headers: e.Headers,
	}
	e.ID, j.broken = c.o.ID.ID(j.record)
	if undecodable != nil {
		j.broken = undecodable
	}
	if j.drop && j.id != "" { // it has left its payload behind, where the id may have been
		e.ID = j.id
	}
	j.record.EventID, j.id = e.ID, e.ID
	if e.ID == "" || len(e.ID) > maxParkedID {
		j.id, _ = inbox.IDSource{Headers: []string{}, Path: "-", Missing: inbox.IDFromPosition}.ID(j.record)
	}
	j.event = e
	return j
}

// own reads a header that this package wrote and reports whether it was one.
func (j *job) own(e *Event, h kgo.RecordHeader) bool {
	value := string(h.Value)
	switch h.Key {
	case HeaderTopic:
		e.Topic = value
	case HeaderPartition:
		n, _ := strconv.ParseInt(value, 10, 32)
		e.Partition = int32(n)
	case HeaderOffset:
		e.Offset, _ = strconv.ParseInt(value, 10, 64)
	case HeaderAttempts:
		j.past, _ = strconv.Atoi(value)
	case HeaderFirst:
		j.first, _ = time.Parse(time.RFC3339, value)
	case copytopic.HeaderTime:
		if at, err := time.Parse(time.RFC3339, value); err == nil {
			j.originTime = at
		}
	case copytopic.HeaderUnapplied:
		j.parkedAsNew = true
	case HeaderEventID:
		j.id = value
	case HeaderReplayDiscard:
		j.drop = true
	case HeaderReplayRelease:
		j.releases = true
	}
	return describesCopy(h.Key)
}

func describesCopy(header string) bool {
	return strings.HasPrefix(header, deadPrefix) || strings.HasPrefix(header, copytopic.OriginPrefix) ||
		header == replaytime.Header
}

// follows says whether a record stands in a topic of the group's own only because an earlier one of its key was parked.
func follows(r *kgo.Record) bool {
	for _, h := range r.Headers {
		if h.Key == HeaderClass {
			return string(h.Value) == string(ClassBehind)
		}
	}
	return false
}

func firstHeader(e Event, names ...string) string {
	for _, name := range names {
		if v := e.Header(name); len(v) > 0 {
			return string(v)
		}
	}
	return ""
}
