package schemadir

import (
	"bytes"
	"encoding/json"
	"testing"

	"github.com/santhosh-tekuri/jsonschema/v6"
	"github.com/stretchr/testify/require"
)

func FuzzDecode_AgreesWithEncodingJSON(f *testing.F) {
	for _, seed := range []string{`0`, ` [ ] `, `{"a" : [1.5E+3,-0,true,false,null,{}],"\u0062\\":"\"\ud800é"}`, `{"a":1,"a":2}`} {
		f.Add([]byte(seed))
	}
	f.Fuzz(func(t *testing.T, text []byte) {
		if !json.Valid(text) {
			return
		}
		got, _, err := Decode(text)
		if err != nil {
			return
		}
		want, err := jsonschema.UnmarshalJSON(bytes.NewReader(text))
		require.NoError(t, err)
		require.Equal(t, want, got)
		require.Equal(t, Canonical(want), Canonical(got))
	})
}
