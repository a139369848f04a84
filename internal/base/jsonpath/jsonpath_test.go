package jsonpath

import (
	"encoding/json"
	"errors"
	"slices"
	"strings"
	"testing"
)

const document = ` { "a" : {"b-c": [1.50, {"d.e": "x\"}]"}, null ], "n":12345678901234567890}, "\u952e": "", "k": 1, "k": { } } `

var selections = map[string]string{
	`$.a.b-c[0]`: `1.50`, `$.a.b-c[1]["d.e"]`: `"x\"}]"`, `$['a']."b-c"[ 2 ]`: `null`, `$.a.n`: `12345678901234567890`,
	`$.键`: `""`, `$.k`: `{ }`, `$.k.x`: ``, `$.a.b-c[3]`: ``, `$.a[0]`: ``, `$.a.n.x`: ``, `$.A`: ``,
}

func TestFindKeepsTheBytes(t *testing.T) {
	v, err := Read([]byte("\ufeff" + document))
	if err != nil {
		t.Fatalf("Read: %v", err)
	}
	for text, want := range selections {
		path, err := Parse(text)
		if err != nil {
			t.Fatalf("Parse(%q): %v", text, err)
		}
		if got := string(v.Find(path)); got != want {
			t.Fatalf("%s selects %q, want %q", text, got, want)
		}
	}
}

func TestParseRejects(t *testing.T) {
	for _, text := range []string{"", "a.b", "$.", "$..a", "$[", "$[-1]", "$[*]", "$[a]", `$["a]`, "$['a", "$.a b", "$" + strings.Repeat(".a", MaxSteps+1)} {
		if _, err := Parse(text); err == nil {
			t.Fatalf("Parse accepts %q", text)
		}
	}
}

func TestNestingLimit(t *testing.T) {
	for depth, want := range map[int]error{10_000: nil, 10_001: ErrInvalid} {
		_, err := Read([]byte(strings.Repeat("[", depth) + strings.Repeat("]", depth)))
		if !errors.Is(err, want) {
			t.Fatalf("depth %d: got %v, want %v", depth, err, want)
		}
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
		if err != nil || !slices.Equal(path, again) {
			t.Fatalf("%s parses as %s: %v", path, again, err)
		}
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
		if got := string(v.Find(path)); got != string(want) {
			t.Fatalf("%s selects %q, want %q", path, got, want)
		}
	})
}
