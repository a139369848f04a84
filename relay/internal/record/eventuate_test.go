package record

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/postrider/postrider/relay/internal/event"
)

func TestEncoder_EventuateEnvelope(t *testing.T) {
	c := Encoder{Envelope: EnvelopeEventuate, DenyHeaders: []string{"cookie"}}
	e := event.Event{ID: "7", Payload: []byte(`{"n": 1}`), Headers: []event.Header{{Name: "Cookie", Value: []byte("x")}, {Name: "PARTITION_ID", Value: []byte("k")}}}
	record, failure := c.Encode(&e, Destination{})
	require.Nil(t, failure)
	require.JSONEq(t, `{"payload": "{\"n\": 1}", "headers": {"ID": "7", "PARTITION_ID": "k"}}`, string(record.Value))

	e.Payload = []byte{0xff}
	_, failure = c.Encode(&e, Destination{})
	require.Equal(t, "PAYLOAD_NOT_TEXT", failure.Code)
}
