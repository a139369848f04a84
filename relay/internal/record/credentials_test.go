package record

import (
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/postrider/postrider/relay/internal/event"
)

func TestEncoder_WithholdsCredentialsInEveryFormat(t *testing.T) {
	e := &event.Event{ID: "e1", Type: "Paid", Payload: []byte("{}")}
	for _, name := range []string{"Authorization", "PROXY-AUTHORIZATION", " cookie ", "Set-Cookie", "dbPassword", "client_secret", "X-API-Key", "ce_secret"} {
		e.Headers = append(e.Headers, event.Header{Name: name, Value: []byte("hunter2")})
	}
	ordinary := []string{"authorization-id", "cookie-consent", "password-changed", "secretary", "x-page-token", "Idempotency-Key"}
	for _, name := range ordinary {
		e.Headers = append(e.Headers, event.Header{Name: name, Value: []byte("v")})
	}
	published := func(c Encoder) (record, dead string) {
		r, failure := c.Encode(e, Destination{})
		require.Nil(t, failure)
		return fmt.Sprintf("%s %s", r.Headers, r.Value), fmt.Sprintf("%s", c.deadLetter(e, "dead").Headers)
	}
	for _, c := range []Encoder{{}, {Profile: ProfileDebezium}, {Profile: ProfileCloudEventsBinary}, {Profile: ProfileCloudEventsStructured},
		{Envelope: EnvelopeJSON}, {Envelope: EnvelopeEventuate}, {DenyHeaders: []string{"x-other"}}, {DenyHeaders: []string{"authorization"}}} {
		record, dead := published(c)
		require.NotContains(t, record+dead, "hunter2", "%+v", c)
		for _, name := range ordinary {
			require.Contains(t, record, name, "%+v", c)
		}
		c.AllowHeaders = []string{"authorization"}
		record, dead = published(c)
		require.Contains(t, record, "{Authorization hunter2}", "%+v", c)
		require.Equal(t, 1, strings.Count(dead, "hunter2"), "%+v", c)
	}
}
