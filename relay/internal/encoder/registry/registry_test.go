package registry

import (
	"encoding/binary"
	"net/http"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/sr"
	"github.com/twmb/franz-go/pkg/sr/srfake"

	"github.com/postrider/postrider/relay"
	"github.com/postrider/postrider/relay/config"
	"github.com/postrider/postrider/relay/internal/encoder/connect"
)

type rig struct {
	*Registry
	t        *testing.T
	status   atomic.Int64 // replaces every answer unless 0
	requests atomic.Int64
}

func newRig(t *testing.T) *rig {
	fake, r, cfg := srfake.New(), &rig{t: t}, config.Default()
	t.Cleanup(fake.Close)
	fake.Intercept(func(w http.ResponseWriter, _ *http.Request) bool {
		r.requests.Add(1)
		status := int(r.status.Load())
		if status != 0 {
			w.WriteHeader(status)
		}
		return status != 0
	})
	cfg.SchemaRegistry.URL = fake.URL()
	var err error
	r.Registry, err = New(&cfg, false)
	require.NoError(t, err)
	return r
}

// add returns the frame of a new schema.
func (r *rig) add(subject string, s sr.Schema) string {
	id, err := r.client.RegisterSchema(r.t.Context(), subject, s, -1, -1)
	require.NoError(r.t, err)
	return string(binary.BigEndian.AppendUint32([]byte{0}, uint32(id)))
}

func (r *rig) age(d time.Duration) {
	for _, l := range r.latest {
		l.at = l.at.Add(-d)
	}
}

func TestAvroNamesTheFieldThatDoesNotFit(t *testing.T) {
	r := newRig(t)
	r.add("line", sr.Schema{Schema: `{"type":"record","name":"Line","fields":[{"name":"n","type":"int"},{"name":"sum","type":["null",{"type":"bytes","logicalType":"decimal","precision":5,"scale":2}],"default":null}]}`})
	frame := r.add("s", sr.Schema{Schema: `{"type":"record","name":"O","fields":[{"name":"id","type":"long"},{"name":"line","type":["null","Line"],"default":null}]}`,
		References: []sr.SchemaReference{{Name: "Line", Subject: "line", Version: 1}}})
	for document, want := range map[string]string{`{"id":1}`: "\x02\x00", `{"id":1,"line":{"n":2}}`: "\x02\x02\x04\x00"} {
		value, failure := r.EncodeLatest("s", sr.TypeAvro, []byte(document))
		require.Nil(t, failure)
		require.Equal(t, frame+want, string(value))
	}
	for document, want := range map[string]string{
		`{"id":"secret"}`: `field "id"`, `{}`: `field "id" is missing`, `{"id":1,"line":{"n":1,"sum":1.234}}`: `field "line.sum" must be a valid decimal(5,2)`, `{"id":1,"line":{"n":"secret"}}`: `field "line`, `{"id":1,"line":{"n":1,"x":"secret"}}`: `field "line.x"`, `secret`: "not JSON",
	} {
		_, failure := r.EncodeLatest("s", sr.TypeAvro, []byte(document))
		require.NotNil(t, failure, document)
		require.Equal(t, relay.ClassPermanent, failure.Class)
		require.Contains(t, failure.Text, want)
		require.NotContains(t, failure.Text, "secret")
	}
}

func TestANewVersionIsFetchedBeforeAPayloadIsRejected(t *testing.T) {
	r := newRig(t)
	r.add("s", sr.Schema{Type: sr.TypeJSON, Schema: `{"type":"object","required":["a"]}`})
	_, failure := r.EncodeLatest("s", sr.TypeJSON, []byte(`{}`))
	require.Equal(t, "PAYLOAD_INVALID", failure.Code)
	frame := r.add("s", sr.Schema{Type: sr.TypeJSON, Schema: `{"type":"object"}`})
	r.age(retryAfter)
	value, failure := r.EncodeLatest("s", sr.TypeJSON, []byte(`{}`))
	require.Nil(t, failure)
	require.Equal(t, frame+"{}", string(value))
}

func TestAnOutageIsNoEventsFault(t *testing.T) {
	for _, status := range []int64{http.StatusServiceUnavailable, http.StatusUnauthorized, http.StatusNotFound} {
		r := newRig(t)
		r.add("known", sr.Schema{Schema: `"long"`})
		_, failure := r.EncodeLatest("known", sr.TypeAvro, []byte("1"))
		require.Nil(t, failure)
		r.status.Store(status)
		r.age(refreshAfter)
		before := r.requests.Load()
		for range 100 {
			_, failure = r.EncodeLatest("new", sr.TypeAvro, []byte("1"))
			require.Equal(t, relay.ClassUnavailable, failure.Class)
			_, failure = r.EncodeLatest("known", sr.TypeAvro, []byte("1"))
			require.Nil(t, failure, "a cached schema stays in use")
		}
		require.Less(t, r.requests.Load()-before, int64(10))
	}
}

func TestDerivedSchemasFollowTheSubject(t *testing.T) {
	r := newRig(t)
	encode := func(subject, payload string) string {
		d, err := connect.Expand(connect.Text([]byte(payload)), "payload", false)
		require.NoError(t, err)
		value, failure := r.EncodeDerived(subject, d, 0)
		require.Nil(t, failure)
		return string(value)
	}
	frame := r.add("nullable", sr.Schema{Schema: `["null",{"type":"record","name":"payload","doc":"d","fields":[{"name":"a","type":["null","int"],"default":null}]}]`})
	require.Equal(t, frame+"\x02\x02\x02", encode("nullable", `{"a":1}`))
	require.Equal(t, "\x02\x02\x01", encode("nullable", `{"b":true}`)[headerSize:])
	require.Equal(t, "\x02\x02", encode("fresh", `{"a":1}`)[headerSize:])

	r.dryRun = true
	require.Zero(t, SchemaID([]byte(encode("untouched", `{"a":1}`))))
	subjects, err := r.client.Subjects(t.Context())
	require.NoError(t, err)
	require.ElementsMatch(t, []string{"nullable", "fresh"}, subjects)
}
