package mapping

import (
	"encoding/json"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/postrider/postrider/relay/internal/event"
)

func TestHeadersFromArrays(t *testing.T) {
	for _, c := range []struct{ names, values, want, problem string }{
		{`{a,a,b}`, `{1,"x, \"y\" \\",NULL}`, `a=1;a=x, "y" \;b=;`, ""},
		{`[0:0]={a}`, `{""}`, "a=;", ""},
		{`{}`, Null, "", ""},
		{`{a,b}`, `{1}`, "", "2 names and 1 values"},
		{Null, `{1}`, "", "0 names and 1 values"},
		{`{NULL}`, `{1}`, "", "NULL name"},
		{`{{a}}`, `{{1}}`, "", "one dimension"},
		{`{"a}`, `{1}`, "", "one dimension"},
		{`["a"]`, `["1"]`, "", "one dimension"},
	} {
		e, err := eventOf(event.Table{Columns: event.Columns{ID: "id", Payload: "id", Headers: "json_object(n, v)"}}, map[string]string{"id": "1", "n": c.names, "v": c.values})
		require.NoError(t, err)
		if c.problem != "" {
			require.ErrorContains(t, e.Malformed, c.problem)
			continue
		}
		require.NoError(t, e.Malformed)
		got := ""
		for _, h := range e.Headers {
			got += h.Name + "=" + string(h.Value) + ";"
		}
		require.Equal(t, c.want, got)
	}
	require.NotEmpty(t, Check(event.Table{Columns: event.Columns{Headers: "json_object(n)"}}))
}

func FuzzJSONObject(f *testing.F) {
	f.Add([]byte(`{a,"b \" c"}`), []byte(`[0:1]={NULL,"\\"}`))
	f.Fuzz(func(t *testing.T, names, values []byte) {
		if object, err := jsonObject(names, values); err == nil {
			require.True(t, json.Valid(object))
		}
	})
}
