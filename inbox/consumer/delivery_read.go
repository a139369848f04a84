package consumer

import (
	"bytes"
	"cmp"
	"slices"
	"strconv"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/postrider/postrider/inbox"
	"github.com/postrider/postrider/internal/backlog"
	"github.com/postrider/postrider/internal/base/replaytime"
	"github.com/postrider/postrider/internal/decode"
	"github.com/postrider/postrider/internal/kafka"
	"github.com/postrider/postrider/internal/kafka/copytopic"
)

// maxParkedID is the parked table's limit, in bytes. An event whose id is longer, or is not text, is parked under its position.
const maxParkedID = 255

// read decodes a delivery for one attempt.
func (o *Options) read(from *kafka.Partition, it *backlog.Delivery) *delivery {
	if it.State == nil {
		it.State = &tries{}
	}
	r := it.Record
	e := Event{
		Key: r.Key, Payload: r.Value, Time: r.Timestamp,
		Topic: r.Topic, Partition: r.Partition, Offset: r.Offset,
		Headers: make([]Header, 0, len(r.Headers)), payloadColumns: o.PayloadColumns,
	}
	d := &delivery{tries: it.State.(*tries), queued: it, from: from, wasParked: o.isOwnTopic(r.Topic), originTime: r.Timestamp}
	for _, h := range r.Headers {
		if d.wasParked && d.readCopyHeader(&e, h) {
			continue
		}
		d.fromOutbox = d.fromOutbox || h.Key == replaytime.Header
		d.originTime = replaytime.Earliest(d.originTime, h.Key, h.Value)
		e.Headers = append(e.Headers, Header{Name: h.Key, Value: h.Value})
	}
	described := e.record()
	e.Type = described.Type(o.TypeHeaders)
	e.AggregateType, e.AggregateID = described.Aggregate()
	e.Attempt = d.past + d.failures + 1
	undecodable := unwrap(&e, o.ID)
	d.record = inbox.Record{
		Topic: e.Topic, Partition: e.Partition, Offset: e.Offset, Time: r.Timestamp,
		Key: e.Key, Value: e.Payload, Headers: e.Headers,
	}
	if d.backfilled { // It has not failed, so it has no row unless a lookup finds one.
		d.wasParked, d.record.Time = false, d.originTime
	}
	e.ID, d.invalid = o.ID.ID(d.record)
	d.invalid = cmp.Or(undecodable, d.invalid)
	if d.discard && d.id != "" { // A discard has no payload, where the id may have been.
		e.ID = d.id
	} else if o.standardInbox && o.ID.Headers == nil { // Another table may have no room for a source.
		if id := sourcedID(e); id != "" {
			e.ID, d.bareID = id, e.ID
		}
	}
	// A copy keeps the id under which it was parked, even if the consumer would now find another.
	if d.record.EventID = e.ID; !isParkable(d.id) {
		d.id = e.ID
	}
	if !isParkable(d.id) {
		d.id = positionID(d.record)
	}
	d.event = e
	return d
}

func positionID(r inbox.Record) string {
	id, _ := inbox.IDSource{Headers: []string{}, Path: "-", Missing: inbox.IDFromPosition}.ID(r)
	return id
}

func isParkable(id string) bool {
	return id != "" && len(id) <= maxParkedID && utf8.ValidString(id) && !strings.Contains(id, "\x00")
}

// readCopyHeader reads a header that this package wrote and reports whether it was one.
func (d *delivery) readCopyHeader(e *Event, h kgo.RecordHeader) bool {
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
		d.past, _ = strconv.Atoi(value)
	case HeaderFirst:
		d.pastFailure, _ = time.Parse(time.RFC3339, value)
	case copytopic.HeaderTime:
		if at, err := time.Parse(time.RFC3339, value); err == nil {
			d.originTime, e.Time = at, at.Local()
		}
	case copytopic.HeaderUnapplied:
		d.parkedAsNew = true
	case copytopic.HeaderSkipped:
		d.skipped = true
	case copytopic.HeaderBackfill:
		d.backfilled = true
	case HeaderEventID:
		d.id = value
	case HeaderReplayDiscard:
		d.discard = true
	case HeaderReplayRelease:
		d.release = true
	}
	return describesCopy(h.Key)
}

func describesCopy(header string) bool {
	return strings.HasPrefix(header, deadPrefix) || strings.HasPrefix(header, copytopic.OriginPrefix) ||
		header == replaytime.Header || header == copytopic.HeaderBackfill
}

func isBackfilled(r *kgo.Record) bool {
	return slices.ContainsFunc(r.Headers, func(h kgo.RecordHeader) bool { return h.Key == copytopic.HeaderBackfill })
}

// follows reports whether a record was copied only because an earlier event of its key was parked.
func follows(r *kgo.Record) bool {
	return slices.ContainsFunc(r.Headers, func(h kgo.RecordHeader) bool { return h.Key == HeaderClass && Class(h.Value) == ClassBehind })
}

// decrypted returns the events for a handler. Decrypting only now means that duplicates need no key, and that hooks and
// copies never see the plaintext.
func (o *Options) decrypted(b batch) (events []Event, err error) {
	events = make([]Event, len(b))
	for i, d := range b {
		e := &events[i]
		if *e = d.event; o.Decrypt == nil || e.Payload == nil {
			continue
		}
		// An id from a JSON header keeps its quotes, because inboxes hold it so. Fields are encrypted for the id inside.
		id, isJSON := decode.HeaderText([]byte(cmp.Or(d.bareID, e.ID)))
		if e.Payload, err = o.Decrypt(id, d.event.Payload); err != nil && isJSON {
			e.Payload, err = o.Decrypt(e.ID, d.event.Payload)
		}
		if err != nil {
			return nil, classify(ClassUndecodable, err)
		}
		d.decrypted = !bytes.Equal(e.Payload, d.event.Payload)
	}
	return events, nil
}
