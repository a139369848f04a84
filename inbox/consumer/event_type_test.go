package consumer

import (
	"context"
	"database/sql"
	"strconv"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/postrider/postrider/internal/backlog"
)

// eventOf reads a record whose headers are given as pairs of name and value.
func eventOf(o Options, value string, headers ...string) Event {
	record := &kgo.Record{Value: []byte(value)}
	for i := 0; i < len(headers); i += 2 {
		record.Headers = append(record.Headers, kgo.RecordHeader{Key: headers[i], Value: []byte(headers[i+1])})
	}
	o = o.withDefaults()
	return o.read(nil, backlog.NewDelivery(record)).event
}

func handles(t *testing.T, eventType string, e Event) {
	t.Helper()
	var got order
	handler := TypesOr(SkipUnknown, On(eventType, func(_ context.Context, _ *sql.Tx, _ Event, o order) error {
		got = o
		return nil
	}))
	if err := handler(t.Context(), nil, e); err != nil || got.SKU != "TEA" {
		t.Errorf("%q with headers %s: got %+v, %v", e.Payload, e.Headers, got, err)
	}
}

func TestTypeIsFoundInHeadersAndEnvelopes(t *testing.T) {
	columns := true
	for _, name := range []string{"event_type", "ce_type", "eventType"} {
		for _, value := range []string{"T", `"T"`, withSchema(`"T"`)} {
			handles(t, "T", eventOf(Options{}, tea, name, value))
		}
	}
	for _, value := range []string{inEnvelope(tea), inEventuate(tea), withFields(tea)} {
		for _, value := range []string{value, frame + value, withSchema(strconv.Quote(value))} {
			handles(t, "T", eventOf(Options{PayloadColumns: &columns}, value))
		}
	}
	handles(t, "T", eventOf(Options{}, frame+`{"specversion":"1.0","id":"e1","type":"T","data":`+tea+`}`,
		"content-type", "application/cloudevents+json"))
	handles(t, "T", eventOf(Options{TypeHeaders: []string{"kind"}}, tea, "kind", "T", "event_type", "other"))
}

func TestHandlerRegisteredForTheLiteralHeaderStillRuns(t *testing.T) {
	handles(t, "", eventOf(Options{}, tea, "eventType", "T"))
	handles(t, `"T"`, eventOf(Options{}, tea, "event_type", `"T"`))
}

func TestRecordWithoutTypeIsNeverSkipped(t *testing.T) {
	for _, value := range []string{"", `""`, "null", withSchema("null")} {
		if err := TypesOr(SkipUnknown)(t.Context(), nil, eventOf(Options{}, tea, "eventType", value)); !IsPermanent(err) {
			t.Errorf("header %s: got %v", value, err)
		}
	}
}

func TestJSONHeadersKeepTheInboxIDAndDecryptWithTheWritersID(t *testing.T) {
	for _, id := range []string{`"e1"`, withSchema(`"e1"`)} {
		e := eventOf(Options{}, tea, "event_id", id, "event_type", `"T"`, "aggregate_id", `"a1"`)
		o := Options{Decrypt: func(id string, _ []byte) ([]byte, error) { return []byte(id), nil }}
		events, err := o.decrypted(batch{{event: e}})
		if e = events[0]; err != nil || e.ID != id || e.AggregateID != "a1" || string(e.Payload) != "e1" {
			t.Errorf("got id %s, aggregate %s, decrypted for %s, %v", e.ID, e.AggregateID, e.Payload, err)
		}
	}
}
