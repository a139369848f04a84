package e2e

import (
	"strings"
	"testing"
	"time"

	"github.com/cloudevents/sdk-go/v2/binding/format"
	"github.com/cloudevents/sdk-go/v2/binding/spec"
	cloudevent "github.com/cloudevents/sdk-go/v2/event"
	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/postrider/postrider/relay/internal/event"
	"github.com/postrider/postrider/relay/internal/record"
)

var cloudEventsProfiles = []string{record.ProfileCloudEventsBinary, record.ProfileCloudEventsStructured}

// readCloudEvent decodes and validates a record with the official SDK, which has no adapter for franz-go.
func readCloudEvent(t *testing.T, record *kgo.Record) (e cloudevent.Event, structured bool) {
	t.Helper()
	f := format.Lookup(header(record, "content-type"))
	if f != nil {
		require.NoError(t, f.Unmarshal(record.Value, &e))
	} else {
		version := spec.WithPrefix("ce_").Version(header(record, "ce_specversion"))
		require.NotNil(t, version)
		e = cloudevent.Event{Context: version.NewContext(), DataEncoded: record.Value}
		e.SetDataContentType(header(record, "content-type"))
		for _, h := range record.Headers {
			require.NoError(t, version.SetAttribute(e.Context, h.Key, string(h.Value)))
		}
	}
	require.NoError(t, e.Validate())
	return e, f != nil
}

// encodeWithHeaders encodes an event with headers given as name=value.
func encodeWithHeaders(profile string, e event.Event, headers ...string) (*kgo.Record, *event.Failure) {
	for _, h := range headers {
		name, value, _ := strings.Cut(h, "=")
		e.Headers = append(e.Headers, event.Header{Name: name, Value: []byte(value)})
	}
	encoded, failure := (&record.Encoder{Profile: profile, DenyHeaders: []string{"*token"}}).Encode(&e, record.Destination{})
	record := &kgo.Record{Value: encoded.Value}
	for _, h := range encoded.Headers {
		record.Headers = append(record.Headers, kgo.RecordHeader{Key: h.Name, Value: h.Value})
	}
	return record, failure
}

func TestCloudEvents_SDKReadsEveryKindOfPayload(t *testing.T) {
	for _, profile := range cloudEventsProfiles {
		for _, contentType := range []string{"application/json", "application/json; charset=utf-8", "application/a+json", "application/xml", "text/plain", "application/avro"} {
			for _, payload := range [][]byte{nil, {}, {0, 0xff}, []byte(`<a b="é"/>`), []byte(`"a"`), []byte(`{"n": 12345678901234567890.10}`)} {
				rec, failure := encodeWithHeaders(profile, event.Event{ID: "e1", Payload: payload}, "Content-Type="+contentType)
				require.Nil(t, failure)
				e, structured := readCloudEvent(t, rec)
				require.Equal(t, profile == record.ProfileCloudEventsStructured && payload != nil, structured)
				require.Equal(t, payload == nil, rec.Value == nil)
				require.Equal(t, string(payload), string(e.Data()), contentType)
				require.Equal(t, contentType, e.DataContentType())
			}
		}
	}
}

func TestCloudEvents_AttributesFromColumnsAndHeaders(t *testing.T) {
	row := event.Event{ID: "\xff\x01", Type: `Paid"`, AggregateType: "Order", AggregateID: "订单 1", CreatedAt: time.Unix(1e9, 5000), Payload: []byte("{}")}
	for _, profile := range cloudEventsProfiles {
		record, failure := encodeWithHeaders(profile, row, "CE_ID=other", "ce_data=1", "ce_source=urn:shop", "ce_Tenant=eu", "ce_token=a", "ce_subject=", "traceparent=00-a-b-01")
		require.Nil(t, failure)
		e, _ := readCloudEvent(t, record)
		require.Equal(t, []string{`\xff01`, row.Type, "urn:shop", row.AggregateID}, []string{e.ID(), e.Type(), e.Source(), e.Subject()})
		require.True(t, row.CreatedAt.Equal(e.Time()))
		require.Equal(t, map[string]any{"aggregatetype": "Order", "tenant": "eu", "traceparent": "00-a-b-01"}, e.Extensions())

		for _, invalid := range []string{"ce_tenant_id=secret", "ce_time=secret", "ce_source=a secret", "ce_dataschema=secret", "ce_a=secret\n", "content-type=a secret"} {
			_, failure := encodeWithHeaders(profile, row, invalid)
			require.NotNil(t, failure, invalid)
			require.NotContains(t, failure.Text, "secret")
		}
	}
}
