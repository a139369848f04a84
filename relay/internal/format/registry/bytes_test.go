package registry

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/sr"

	"github.com/postrider/postrider/relay/internal/format/connect"
)

func TestOnlyAValueOfBytesLosesItsLength(t *testing.T) {
	long := strings.Repeat("k", 64)
	for _, c := range []struct{ schema, document, length, data string }{
		{`"bytes"`, `"k"`, "\x02", "k"},
		{`"bytes"`, `""`, "\x00", ""},
		{`"bytes"`, `[2,107]`, "\x04", "\x02k"},
		{`{"type":"bytes"}`, `"` + long + `"`, "\x80\x01", long},
		{`{"type":"bytes","logicalType":"unknown"}`, `"k"`, "\x02", "k"},
		{`{"type":"bytes","logicalType":"decimal","precision":5,"scale":2}`, `10`, "\x04", "\x03\xe8"},
		{`{"type":"bytes","logicalType":"big-decimal"}`, `1.5`, "\x06", "\x02\x0f\x02"},
		{`"string"`, `"k"`, "", "\x02k"},
		{`["null","bytes"]`, `"k"`, "", "\x02\x02k"},
		{`{"type":"fixed","name":"F","size":2}`, `[2,107]`, "", "\x02k"},
		{recordOf(`"bytes"`), `{"v":"k"}`, "", "\x02k"},
	} {
		r := newRig(t)
		frame, to, document := r.add("s", sr.Schema{Schema: c.schema}), Target{Subject: "s"}, []byte(c.document)
		require.Equal(t, frame+c.data, r.event("", c.document), c.schema)
		require.Empty(t, r.warnings)
		require.NoError(t, r.Compare(to, []byte(frame+c.data), document))
		require.NoError(t, r.Compare(to, []byte(frame+c.length+c.data), document), "as earlier releases wrote it")
		require.Error(t, r.Compare(to, []byte(frame+"x"+c.data), document))

		to.KeyOf = "t"
		require.Equal(t, frame+c.length+c.data, valueOrFailure(r.Encode(to, document)))
		require.Equal(t, c.length != "", len(r.warnings) == 1, c.schema)
	}
}

func TestADerivedValueOfBytesHasNoLength(t *testing.T) {
	r := newRig(t)
	plain, nullable := r.add("s", sr.Schema{Schema: `"bytes"`}), r.add("nullable", sr.Schema{Schema: `["null","bytes"]`})
	value, key := Target{Subject: "s"}, Target{Subject: "s", KeyOf: "t"}
	content := func(to Target, data string) string { return valueOrFailure(r.Content(to, []byte(data))) }
	for data, length := range map[string]string{"k": "\x02", "": "\x00", "\x02k": "\x04"} {
		d := connect.Datum{Schema: &connect.Schema{Type: connect.Bytes}, Value: []byte(data)}
		require.Equal(t, plain+data, valueOrFailure(r.EncodeDerived(value, d, 0)))
		require.Equal(t, nullable+"\x02"+length+data, valueOrFailure(r.EncodeDerived(Target{Subject: "nullable"}, d, 0)))
		require.Equal(t, plain+length+data, valueOrFailure(r.EncodeDerived(key, d, 0)))
		require.Len(t, r.warnings, 1)

		require.Equal(t, content(value, plain+data), content(value, plain+length+data), "as earlier releases wrote it")
		require.Equal(t, content(value, plain+data), content(value, nullable+"\x02"+length+data))
		require.NotEqual(t, content(value, plain+data), content(value, plain+"x"+data))
		require.NotEqual(t, content(key, plain+data), content(key, plain+length+data))
	}
}
