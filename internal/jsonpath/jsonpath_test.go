package jsonpath

import (
	"encoding/json"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

const document = ` { "a" : {"b-c": [1.50, {"d.e": "x\"}]"}, null ], "n":12345678901234567890}, "\u952e": "", "k": 1, "k": { } } `

var selections = map[string]string{
	`$.a.b-c[0]`: `1.50`, `$.a.b-c[1]["d.e"]`: `"x\"}]"`, `$['a']."b-c"[ 2 ]`: `null`, `$.a.n`: `12345678901234567890`,
	`$.键`: `""`, `$.k`: `{ }`, `$.k.x`: ``, `$.a.b-c[3]`: ``, `$.a[0]`: ``, `$.a.n.x`: ``, `$.A`: ``,
}

func TestFindKeepsTheBytes(t *testing.T) {
	v, err := Read([]byte("\ufeff" + document))
	require.NoError(t, err)
	for text, want := range selections {
		path, err := Parse(text)
		require.NoError(t, err, text)
		require.Equal(t, want, string(v.Find(path)), text)
	}
}

func TestParseRejects(t *testing.T) {
	for _, text := range []string{"", "a.b", "$.", "$..a", "$[", "$[-1]", "$[*]", "$[a]", `$["a]`, "$['a", "$.a b", "$" + strings.Repeat(".a", MaxSteps+1)} {
		_, err := Parse(text)
		require.Error(t, err, text)
	}
}

func TestNestingLimit(t *testing.T) {
	for depth, want := range map[int]error{10_000: nil, 10_001: ErrInvalid} {
		_, err := Read([]byte(strings.Repeat("[", depth) + strings.Repeat("]", depth)))
		require.Equal(t, want, err)
	}
}

// FuzzFind compares Find with decoding level by level.
func FuzzFind(f *testing.F) {
	for text := range selections {
		f.Add(text, []byte(document))
	}
	f.Fuzz(func(t *testing.T, text string, document []byte) {
		path, err := Parse(text)
		if err != nil {
			return
		}
		again, err := Parse(path.String())
		require.NoError(t, err)
		require.Equal(t, path, again)
		v, err := Read(document)
		if err != nil {
			return
		}
		want := json.RawMessage(v)
		for _, step := range path {
			var object map[string]json.RawMessage
			var array []json.RawMessage
			switch {
			case !step.IsIndex && json.Unmarshal(want, &object) == nil:
				want = object[step.Name]
			case step.IsIndex && json.Unmarshal(want, &array) == nil && step.Index < len(array):
				want = array[step.Index]
			default:
				want = nil
			}
		}
		require.Equal(t, string(want), string(v.Find(path)))
	})
}
