package record

import (
	"encoding/json"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/postrider/postrider/relay/internal/event"
)

func order() *event.Event {
	key := "o-71"
	return &event.Event{ID: "e-1", AggregateType: "order", AggregateID: "o-71", Type: "OrderCreated", Key: &key, Payload: []byte(`{"a":1}`),
		CreatedAt: time.Date(2026, 3, 4, 5, 6, 7, 80_000_000, time.FixedZone("x", 3600))}
}

func toOrders(e *event.Event) Destination { return Destination{Topic: "orders", Key: e.Key} }

func TestEncoder_Record(t *testing.T) {
	t.Parallel()
	e, two := order(), int32(2)
	e.Headers = []event.Header{
		{Name: "x-tenant", Value: []byte("7")}, {Name: "traceparent", Value: []byte("00-0af7651916cd43dd8448eb211c80319c-b7ad6b7169203331-01")},
		{Name: "x-tenant", Value: []byte("8")}, {Name: "tracestate", Value: []byte("a=b")}, {Name: "empty", Value: nil},
	}
	d := toOrders(e)
	d.Partition = &two
	rec, failure := (&Encoder{}).Encode(e, d)
	require.Nil(t, failure)
	require.Equal(t, event.Record{
		Topic: "orders", Partition: &two, Key: []byte("o-71"), Value: []byte(`{"a":1}`),
		Headers: []event.Header{
			{Name: "event_id", Value: []byte("e-1")}, {Name: "event_type", Value: []byte("OrderCreated")}, {Name: "aggregate_type", Value: []byte("order")},
			{Name: "aggregate_id", Value: []byte("o-71")}, {Name: "content-type", Value: []byte("application/json")},
			{Name: "x-tenant", Value: []byte("7")}, {Name: "traceparent", Value: []byte("00-0af7651916cd43dd8448eb211c80319c-b7ad6b7169203331-01")},
			{Name: "x-tenant", Value: []byte("8")}, {Name: "tracestate", Value: []byte("a=b")}, {Name: "empty", Value: nil},
		},
	}, rec)
}

func TestEncoder_Keys(t *testing.T) {
	t.Parallel()
	empty := ""
	rec, _ := (&Encoder{}).Encode(order(), Destination{Topic: "t"})
	require.Nil(t, rec.Key, "no key")
	rec, _ = (&Encoder{}).Encode(order(), Destination{Topic: "t", Key: &empty})
	require.NotNil(t, rec.Key, "an empty key is a key (case O05)")
	require.Empty(t, rec.Key)
}

func TestEncoder_ContentType(t *testing.T) {
	t.Parallel()
	types := func(c Encoder, hs ...event.Header) (found []string) {
		e := order()
		e.Headers = hs
		rec, failure := c.Encode(e, toOrders(e))
		require.Nil(t, failure)
		for _, h := range rec.Headers {
			if h.Name == "content-type" || h.Name == "Content-Type" {
				found = append(found, h.Name+": "+string(h.Value))
			}
		}
		return found
	}
	require.Equal(t, []string{"content-type: application/json"}, types(Encoder{}))
	require.Equal(t, []string{"content-type: application/avro"}, types(Encoder{ContentType: "application/avro"}))
	require.Equal(t, []string{"content-type: text/plain"},
		types(Encoder{ContentType: "application/avro"}, event.Header{Name: "Content-Type", Value: []byte("text/plain")}, event.Header{Name: "content-type", Value: []byte("text/html")}),
		"the row's own goes first, and there is one")
}

func TestEncoder_HeadersThatDoNotLeave(t *testing.T) {
	t.Parallel()
	e := order()
	e.Headers = []event.Header{
		{Name: "event_id", Value: []byte("forged")}, {Name: "EVENT_ID", Value: []byte("forged")}, {Name: "Event_Type", Value: []byte("forged")}, {Name: "aggregate_type", Value: []byte("forged")},
		{Name: "aggregate_id", Value: []byte("forged")}, {Name: "Authorization", Value: []byte("Bearer secret")}, {Name: "cookie", Value: []byte("secret")}, {Name: "x", Value: []byte("y")},
	}
	c := Encoder{DenyHeaders: []string{"authorization", "Cookie"}}
	rec, failure := c.Encode(e, toOrders(e))
	require.Nil(t, failure)
	require.Equal(t, []event.Header{{Name: "x", Value: []byte("y")}}, rec.Headers[5:])
	require.Equal(t, "e-1", string(rec.Headers[0].Value), "the identity is the row's")
}

func TestEncoder_Tombstones(t *testing.T) {
	t.Parallel()
	for _, envelope := range []Envelope{"", EnvelopeNone, EnvelopeJSON} {
		e := order()
		e.Payload = nil
		rec, failure := (&Encoder{Envelope: envelope}).Encode(e, toOrders(e))
		require.Nil(t, failure)
		require.Nil(t, rec.Value, "NULL is a tombstone in every envelope")
		require.Len(t, rec.Headers, 5)
	}
	e := order()
	e.Payload = []byte{}
	rec, failure := (&Encoder{}).Encode(e, toOrders(e))
	require.Nil(t, failure)
	require.NotNil(t, rec.Value, "an empty payload is none")
}

func TestEncoder_EnvelopeJSON(t *testing.T) {
	t.Parallel()
	e := order()
	e.ID, e.Type = `e"1`, "Größe<>&\n"
	e.Payload = []byte("{\"b\":1, \"a\":2,\"b\":3,\t\"amt\": 10.50}\n")
	rec, failure := (&Encoder{Envelope: EnvelopeJSON}).Encode(e, toOrders(e))
	require.Nil(t, failure)
	require.Equal(t, "{\"eventId\":\"e\\\"1\",\"eventType\":\"Größe\\u003c\\u003e\\u0026\\n\",\"aggregateId\":\"o-71\","+
		"\"occurredAt\":\"2026-03-04T04:06:07.08Z\",\"payload\":{\"b\":1, \"a\":2,\"b\":3,\t\"amt\": 10.50}\n}", string(rec.Value))
	require.True(t, json.Valid(rec.Value))
	e.CreatedAt = time.Time{}
	rec, failure = (&Encoder{Envelope: EnvelopeJSON}).Encode(e, toOrders(e))
	require.Nil(t, failure)
	require.NotContains(t, string(rec.Value), "occurredAt", "unknown is left out")
}

// TestCase_W05_Encoder: digits pass untouched, in an envelope too.
func TestCase_W05_Encoder(t *testing.T) {
	t.Parallel()
	const digits = `{"account":1234567890123456789,"wei":19876543210987654321,"p":1.10,"e":1E400}`
	for _, envelope := range []Envelope{EnvelopeNone, EnvelopeJSON} {
		e := order()
		e.Payload = []byte(digits)
		rec, failure := (&Encoder{Envelope: envelope}).Encode(e, toOrders(e))
		require.Nil(t, failure)
		require.Contains(t, string(rec.Value), digits)
	}
}

func TestEncoder_EnvelopeOfWhatIsNotJSON(t *testing.T) {
	t.Parallel()
	for _, payload := range []string{"", "secret text", `{"secret":`, "{} {}", "\xff"} {
		e := order()
		e.Payload = []byte(payload)
		_, failure := (&Encoder{Envelope: EnvelopeJSON}).Encode(e, toOrders(e))
		require.NotNil(t, failure, payload)
		require.Equal(t, event.ClassPermanent, failure.Class)
		require.Equal(t, "PAYLOAD_NOT_JSON", failure.Code)
		require.NotContains(t, failure.Error(), "secret", "payloads never appear in errors")
	}
	e := order()
	e.Payload = []byte("null")
	rec, failure := (&Encoder{Envelope: EnvelopeJSON}).Encode(e, toOrders(e))
	require.Nil(t, failure)
	require.Contains(t, string(rec.Value), `"payload":null}`, "the JSON null is a payload")
}

func TestEncoder_EnvelopeWritesBinaryIDsAsHex(t *testing.T) {
	t.Parallel()
	e := order()
	e.AggregateID = "\xff\x00"
	rec, failure := (&Encoder{Envelope: EnvelopeJSON}).Encode(e, toOrders(e))
	require.Nil(t, failure)
	require.Contains(t, string(rec.Value), `"aggregateId":"\\xff00"`)
}

func TestEncoder_RowAttributesReplaceTheCloudEventsFallbacks(t *testing.T) {
	t.Parallel()
	attributes := []event.Header{{Name: "CE_Type", Value: []byte("Order.Created")}, {Name: "ce_datacontenttype", Value: []byte("text/plain")}}
	for name, c := range map[string]struct {
		event             event.Event
		deny              []string
		kind, contentType string
	}{
		"no columns":     {event.Event{Headers: attributes}, nil, "Order.Created", "text/plain"},
		"aggregate type": {event.Event{AggregateType: "order", Headers: attributes}, nil, "Order.Created", "text/plain"},
		"columns win":    {event.Event{Type: "Paid", Headers: append(attributes, event.Header{Name: "Content-Type", Value: []byte("text/csv")})}, nil, "Paid", "text/csv"},
		"denied":         {event.Event{Headers: attributes}, []string{"ce_*"}, "outbox.event", DefaultContentType},
		"invalid":        {event.Event{Headers: []event.Header{{Name: "ce_type", Value: []byte(" ")}, {Name: "ce_datacontenttype", Value: []byte("/")}}}, nil, "outbox.event", DefaultContentType},
	} {
		c.event.ID, c.event.Payload = "e-1", []byte("1")
		binary, failure := (&Encoder{Profile: ProfileCloudEventsBinary, DenyHeaders: c.deny}).Encode(&c.event, Destination{})
		require.Nil(t, failure, name)
		require.Equal(t, c.kind, headerValue(binary.Headers, "ce_type"), name)
		require.Equal(t, c.contentType, headerValue(binary.Headers, "content-type"), name)
		structured, failure := (&Encoder{Profile: ProfileCloudEventsStructured, DenyHeaders: c.deny}).Encode(&c.event, Destination{})
		require.Nil(t, failure, name)
		require.Contains(t, string(structured.Value), `"type":"`+c.kind+`"`, name)
		require.Contains(t, string(structured.Value), `"datacontenttype":"`+c.contentType+`"`, name)
	}
}
