package postgres

import (
	"encoding/hex"
	"slices"
	"strings"

	"github.com/postrider/postrider/relay/internal/event"
)

// Inside the store, a bytea key, event id, type or topic is its hex text (\x6f72…), so that one set of
// statements serves every column type, also through a pooler. The relay sees the bytes. This file converts
// between the two at the store's methods.

// hexText reports that a field is bytea. Its methods leave other fields unchanged.
type hexText bool

func (h hexText) encode(raw string) string {
	if !h {
		return raw
	}
	return `\x` + hex.EncodeToString([]byte(raw))
}

// encodeSet is encode for fields in which "" means absent.
func (h hexText) encodeSet(raw string) string {
	if raw == "" {
		return ""
	}
	return h.encode(raw)
}

func (h hexText) decode(text string) string {
	if !h {
		return text
	}
	raw, _ := hex.DecodeString(strings.TrimPrefix(text, `\x`)) // every session sets bytea_output = hex
	return string(raw)
}

// binaryFields records which fields of an event are bytea.
type binaryFields struct{ key, eventID, aggregateType, aggregateID, eventType, topic hexText }

func (l *layout) isBytea(name string) hexText {
	c, _ := l.catalog.column(name)
	return c.kind == "bytea"
}

func (l *layout) findBinaryFields() {
	c := &l.cols
	l.binary = binaryFields{
		key: l.isBytea(c.MessageKey) || l.isBytea(c.AggregateID), eventID: l.isBytea(c.EventID),
		aggregateType: l.isBytea(c.AggregateType), aggregateID: l.isBytea(c.AggregateID),
		eventType: l.isBytea(c.EventType), topic: l.isBytea(c.Topic),
	}
}

// bytes reads a column as the bytes that the relay sees.
func (l *layout) bytes(name string) string {
	if name == "" || bool(l.isBytea(name)) {
		return l.col(name, "bytea")
	}
	return l.catalog.charset.Bytes(l.text(name))
}

func (l *layout) rawEvent(e *event.Event) {
	b := l.binary
	if b.key && e.Key != nil {
		e.Key = new(b.key.decode(*e.Key))
	}
	e.ID, e.Type, e.Topic = b.eventID.decode(e.ID), b.eventType.decode(e.Type), b.topic.decode(e.Topic)
	e.AggregateType, e.AggregateID = b.aggregateType.decode(e.AggregateType), b.aggregateID.decode(e.AggregateID)
}

func (l *layout) rawFetched(got event.Fetched) event.Fetched {
	if l.binary == (binaryFields{}) {
		return got
	}
	for _, e := range got.Events {
		l.rawEvent(e)
	}
	for i := range got.Doubts {
		got.Doubts[i].Key = l.binary.key.decode(got.Doubts[i].Key)
	}
	return got
}

func (l *layout) hexFetch(f event.Fetch) event.Fetch {
	if !l.binary.key {
		return f
	}
	f.Blocked, f.Reopened = slices.Clone(f.Blocked), slices.Clone(f.Reopened)
	for _, keys := range [][]event.Blocked{f.Blocked, f.Reopened} {
		for i := range keys {
			keys[i].Key = l.binary.key.encode(keys[i].Key)
		}
	}
	return f
}

func (l *layout) hexOutcomes(outs []event.Outcome) []event.Outcome {
	if !l.binary.eventID {
		return outs
	}
	outs = slices.Clone(outs)
	for i := range outs {
		outs[i].EventID = l.binary.eventID.encodeSet(outs[i].EventID)
	}
	return outs
}

func (l *layout) hexFilter(f event.Filter) event.Filter {
	b := l.binary
	f.Key, f.Type, f.Topic = b.key.encodeSet(f.Key), b.eventType.encodeSet(f.Type), b.topic.encodeSet(f.Topic)
	f.AggregateType, f.EventIDs = b.aggregateType.encodeSet(f.AggregateType), slices.Clone(f.EventIDs)
	for i, id := range f.EventIDs {
		f.EventIDs[i] = b.eventID.encodeSet(id)
	}
	return f
}
