package record

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/postrider/postrider/relay/internal/event"
)

func TestEncoder_NormalizesCloudEventsAttributes(t *testing.T) {
	for _, profile := range []string{ProfileCloudEventsBinary, ProfileCloudEventsStructured} {
		c := Encoder{Profile: profile}
		rec, failure := c.Encode(&event.Event{ID: "e1", Payload: []byte("{}"), Headers: []event.Header{
			{Name: "ce_time", Value: []byte("2026-01-02T03:04:05,5Z")}, {Name: "ce_source", Value: []byte("/a[1]")}}}, Destination{})
		require.Nil(t, failure)
		published := fmt.Sprintf("%s %s", rec.Headers, rec.Value)
		require.Contains(t, published, "03:04:05.5Z")
		require.Contains(t, published, "/a%5B1%5D")
	}
}

func TestEncoder_KeepsConfiguredCloudEventsAttributes(t *testing.T) {
	c := Encoder{Profile: ProfileCloudEventsBinary, Source: "urn:", AddHeaders: []HeaderTemplate{{"ce_dataschema", MustTemplate("http://a/[1]")}}}
	rec, failure := c.Encode(&event.Event{ID: "e1", Payload: []byte("{}")}, Destination{})
	require.Nil(t, failure)
	require.Equal(t, "urn:", headerValue(rec.Headers, "ce_source"))
	require.Equal(t, "http://a/[1]", headerValue(rec.Headers, "ce_dataschema"))
}
