package registry

import (
	"encoding/binary"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/sr"
	"github.com/twmb/franz-go/pkg/sr/srfake"

	"github.com/postrider/postrider/internal/base/diagnosis"
	"github.com/postrider/postrider/relay/internal/config"
	"github.com/postrider/postrider/relay/internal/event"
	"github.com/postrider/postrider/relay/internal/format/connect"
)

type rig struct {
	*Registry
	t        *testing.T
	fake     *srfake.Registry
	status   atomic.Int64 // replaces every answer unless 0
	requests atomic.Int64

	cfg          config.Config
	latestAnswer atomic.Pointer[string] // replaces every subject's latest version unless nil
	lastKey      []byte
	topicErr     error
	warnings     []string
}

func newRig(t *testing.T) *rig {
	fake := srfake.New()
	r := &rig{t: t, fake: fake, cfg: config.Default()}
	t.Cleanup(fake.Close)
	fake.Intercept(func(w http.ResponseWriter, req *http.Request) bool {
		r.requests.Add(1)
		if answer := r.latestAnswer.Load(); answer != nil && strings.HasSuffix(req.URL.Path, "/latest") {
			w.Write([]byte(*answer))
			return true
		}
		status := int(r.status.Load())
		if status != 0 {
			w.WriteHeader(status)
		}
		return status != 0
	})
	r.cfg.SchemaRegistry.URL = fake.URL()
	r.restart()
	return r
}

// restart forgets everything, as a new process does.
func (r *rig) restart() {
	var err error
	r.Registry, err = New(&r.cfg, Options{LastKey: r.readLastKey, Warn: func(problem string, _ diagnosis.Text) { r.warnings = append(r.warnings, problem) }})
	require.NoError(r.t, err)
}

// add returns the frame of a new schema.
func (r *rig) add(subject string, s sr.Schema) string {
	id, err := r.client.RegisterSchema(r.t.Context(), subject, s, -1, -1)
	require.NoError(r.t, err)
	return string(binary.BigEndian.AppendUint32([]byte{0}, uint32(id)))
}

func (r *rig) age(d time.Duration) {
	for _, l := range r.subjects.entries {
		l.at = l.at.Add(-d)
	}
	r.outage = nil
}

func TestAvroNamesTheFieldThatDoesNotFit(t *testing.T) {
	r := newRig(t)
	r.add("line", sr.Schema{Schema: `{"type":"record","name":"Line","fields":[{"name":"n","type":"int"},{"name":"sum","type":["null",{"type":"bytes","logicalType":"decimal","precision":5,"scale":2}],"default":null}]}`})
	frame := r.add("s", sr.Schema{Schema: `{"type":"record","name":"O","fields":[{"name":"id","type":"long"},{"name":"line","type":["null","Line"],"default":null}]}`,
		References: []sr.SchemaReference{{Name: "Line", Subject: "line", Version: 1}}})
	for document, want := range map[string]string{`{"id":1}`: "\x02\x00", `{"id":1,"line":{"n":2}}`: "\x02\x02\x04\x00"} {
		value, failure := r.Encode(Target{Subject: "s", Kind: sr.TypeAvro}, []byte(document))
		require.Nil(t, failure)
		require.Equal(t, frame+want, string(value))
	}
	for document, want := range map[string]string{
		`{"id":"secret"}`: `field "id"`, `{}`: `field "id" is missing`, `{"id":1,"line":{"n":1,"sum":1.234}}`: `field "line.sum" must be a valid decimal(5,2)`, `{"id":1,"line":{"n":"secret"}}`: `field "line`, `{"id":1,"line":{"n":1,"x":"secret"}}`: `field "line.x"`, `secret`: "not JSON",
	} {
		_, failure := r.Encode(Target{Subject: "s", Kind: sr.TypeAvro}, []byte(document))
		require.NotNil(t, failure, document)
		require.Equal(t, event.ClassPermanent, failure.Class)
		require.Contains(t, failure.Text, want)
		require.NotContains(t, failure.Text, "secret")
	}
}

func TestANewVersionIsFetchedBeforeAPayloadIsRejected(t *testing.T) {
	r := newRig(t)
	r.add("s", sr.Schema{Type: sr.TypeJSON, Schema: `{"type":"object","required":["a"]}`})
	_, failure := r.Encode(Target{Subject: "s", Kind: sr.TypeJSON}, []byte(`{}`))
	require.Equal(t, "PAYLOAD_INVALID", failure.Code)
	frame := r.add("s", sr.Schema{Type: sr.TypeJSON, Schema: `{"type":"object"}`})
	r.age(retryAfter)
	value, failure := r.Encode(Target{Subject: "s", Kind: sr.TypeJSON}, []byte(`{}`))
	require.Nil(t, failure)
	require.Equal(t, frame+"{}", string(value))
}

func TestAnOutageIsNoEventsFault(t *testing.T) {
	for _, status := range []int64{http.StatusServiceUnavailable, http.StatusUnauthorized, http.StatusNotFound} {
		r := newRig(t)
		r.add("known", sr.Schema{Schema: `"long"`})
		_, failure := r.Encode(Target{Subject: "known", Kind: sr.TypeAvro}, []byte("1"))
		require.Nil(t, failure)
		r.status.Store(status)
		r.age(refreshAfter)
		before := r.requests.Load()
		for range 100 {
			_, failure = r.Encode(Target{Subject: "new", Kind: sr.TypeAvro}, []byte("1"))
			require.Equal(t, event.ClassUnavailable, failure.Class)
			_, failure = r.Encode(Target{Subject: "known", Kind: sr.TypeAvro}, []byte("1"))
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
		value, failure := r.EncodeDerived(Target{Subject: subject}, d, 0)
		require.Nil(t, failure)
		return string(value)
	}
	frame := r.add("nullable", sr.Schema{Schema: `["null",{"type":"record","name":"payload","doc":"d","fields":[{"name":"a","type":["null","int"],"default":null}]}]`})
	require.Equal(t, frame+"\x02\x02\x02", encode("nullable", `{"a":1}`))
	require.Equal(t, "\x02\x02\x01", encode("nullable", `{"b":true}`)[headerSize:])
	require.Equal(t, "\x02\x02", encode("fresh", `{"a":1}`)[headerSize:])

	r.o.DryRun = true
	require.Zero(t, schemaID([]byte(encode("untouched", `{"a":1}`))))
	subjects, err := r.client.Subjects(t.Context())
	require.NoError(t, err)
	require.ElementsMatch(t, []string{"nullable", "fresh"}, subjects)
}
