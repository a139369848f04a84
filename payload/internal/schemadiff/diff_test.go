package schemadiff

import (
	"cmp"
	"encoding/json"
	"fmt"
	"maps"
	"math/rand/v2"
	"os"
	"slices"
	"strconv"
	"strings"
	"testing"
	"testing/fstest"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/postrider/postrider/payload/internal/schemadir"
)

func compile(t *testing.T, text string) map[string]*schemadir.Schema {
	t.Helper()
	schemas, err := schemadir.LoadFS(fstest.MapFS{"T.json": {Data: []byte(text)}})
	require.NoError(t, err, text)
	return schemas
}

func TestCompare_ClassifiesChanges(t *testing.T) {
	t.Parallel()
	const a = `"a":{"type":"string"}`
	for _, tc := range []struct {
		frame, before, after string
		backward, forward    Result
	}{
		{`{"not":{"title":%q}}`, "a", "b", Unchanged, Unchanged},
		{`{"properties":{%s}}`, ``, a, Compatible, Compatible},
		{`{"properties":{%s}}`, a, ``, Compatible, Breaking},
		{`{"properties":{%s},"additionalProperties":false}`, ``, a, Compatible, Breaking},
		{`{"properties":{%s},"additionalProperties":{"type":"integer"}}`, ``, a, Breaking, Breaking},
		{`{"properties":{%s},"required":["a"]}`, ``, a, Breaking, Compatible},
		{`{"properties":{%s},"allOf":[{"required":["b"]}]}`, ``, a, Compatible, Compatible},
		{`{"properties":{%s},"allOf":[{"properties":{"a":{"type":"integer"}}}]}`, ``, a, Undecided, Compatible},
		{`{"properties":{%s},"allOf":[{"additionalProperties":{"type":"integer"}}]}`, ``, a, Undecided, Compatible},
		{`{"properties":{%s},"unevaluatedProperties":false}`, ``, a, Undecided, Undecided},
		{`{"required":[%s]}`, ``, `"a"`, Breaking, Compatible},
		{`{"items":{"type":%q}}`, "integer", "number", Compatible, Breaking},
		{`{"enum":[%s]}`, `1,2`, `2,1.0`, Compatible, Compatible},
		{`{"enum":[%s]}`, `1,2`, `1`, Breaking, Compatible},
		{`{"type":"integer",%s}`, `"minimum":1`, `"exclusiveMinimum":0`, Compatible, Compatible},
		{`{"maximum":%s}`, `9007199254740993`, `9007199254740992`, Breaking, Compatible},
		{`{"pattern":%q}`, "^a", "^a+", Undecided, Undecided},
		{`{"anyOf":[{"type":"null"},{"type":"string","maxLength":%s}]}`, `5`, `4`, Breaking, Compatible},
		{`{"oneOf":[{"required":["a"]},{"required":[%q]}]}`, "b", "c", Undecided, Undecided},
		{`{"not":{"$ref":"#/$defs/x"},"$defs":{"x":{"type":%q}}}`, "null", "string", Undecided, Undecided},
		{`{"properties":{"next":{"$ref":"#"},"n":{"type":%q}}}`, "null", "string", Breaking, Breaking},
		{`{%s"items":{"type":"null"}}`, `"$schema":"http://json-schema.org/draft-07/schema#",`, ``, Compatible, Compatible},
	} {
		before, after := compile(t, fmt.Sprintf(tc.frame, tc.before)), compile(t, fmt.Sprintf(tc.frame, tc.after))
		assert.Equal(t, tc.backward, Compare(before, after, Backward)[0].Result, "backward: %v", tc)
		assert.Equal(t, tc.forward, Compare(before, after, Forward)[0].Result, "forward: %v", tc)
	}
}

// randomSchema draws its choices from next. S stands for a subschema.
func randomSchema(next func(n int) int, depth int) string {
	members := strings.Fields(`"type":"integer" "type":"number" "type":["string","null"] "type":"object" "type":"array"
		"enum":[1,"a"] "const":1 "minimum":1 "exclusiveMinimum":1 "maximum":1 "exclusiveMaximum":2 "multipleOf":2
		"minLength":1 "maxLength":1 "pattern":"a" "format":"date" "required":["a"] "maxProperties":1 "minItems":1
		"uniqueItems":true "dependentRequired":{"a":["b"]} "additionalProperties":false "unevaluatedProperties":false`)
	if depth > 0 {
		members = append(members, strings.Fields(`"properties":{"a":S} "properties":{"a":S,"b":S} "additionalProperties":S
			"patternProperties":{"a":S} "propertyNames":S "items":S "items":{"$ref":"#"} "prefixItems":[S] "unevaluatedItems":S
			"contains":S "contains":S,"minContains":0 "not":S "allOf":[S,S] "anyOf":[S,S] "oneOf":[S,S] "if":S,"then":S "if":S,"else":S`)...)
	}
	chosen := map[string]string{}
	for range 1 + next(3) {
		parts := strings.Split(members[next(len(members))], "S")
		keyword, _, _ := strings.Cut(parts[0], ":")
		chosen[keyword] = parts[0]
		for _, part := range parts[1:] {
			chosen[keyword] += randomSchema(next, depth-1) + part
		}
	}
	return "{" + strings.Join(slices.Sorted(maps.Values(chosen)), ",") + "}"
}

// The forward direction makes no assumption about events, so the validator can check it.
func TestCompare_NoValueContradictsCompatible(t *testing.T) {
	t.Parallel()
	var values []any
	require.NoError(t, json.Unmarshal([]byte(`[null,true,0,1,1.5,2,3,"","a","bb",[],[1],{},{"a":1}]`), &values))
	for _, v := range values {
		values = append(values, []any{v}, []any{1, v}, map[string]any{"a": v}, map[string]any{"a": 1, "b": v}, map[string]any{"c": v})
	}
	base, err := strconv.ParseUint(cmp.Or(os.Getenv("POSTRIDER_TEST_SEED"), "1"), 10, 64)
	require.NoError(t, err)
	rounds := 500
	if os.Getenv("POSTRIDER_TEST_TIER") == "full" {
		rounds = 20_000
	}
	seeds, compatible := rand.New(rand.NewPCG(base, 0)), 0
	for range rounds {
		seed := seeds.Uint64()
		variant := func() string { // shares most choices with the other one
			shared := rand.New(rand.NewPCG(seed, 0))
			return randomSchema(func(n int) int {
				if choice := shared.IntN(n); seeds.IntN(8) > 0 {
					return choice
				}
				return seeds.IntN(n)
			}, 2)
		}
		a, b := variant(), variant()
		before, after := compile(t, a), compile(t, b)
		result := Compare(before, after, Forward)[0]
		if result.Result == Compatible {
			compatible++
		}
		for _, v := range values {
			if len(result.Findings) == 0 && after["T"].Root.Validate(v) == nil {
				require.NoError(t, before["T"].Root.Validate(v), "before %s, after %s, value %v", a, b, v)
			}
		}
	}
	require.Positive(t, compatible)
}

func TestCompare_GivesUpOnAValueThatIsTooCostlyToValidate(t *testing.T) {
	t.Parallel()
	var defs strings.Builder
	for n := range 60 {
		fmt.Fprintf(&defs, `"a%d":{"anyOf":[{"$ref":"#/$defs/a%d"},{"$ref":"#/$defs/a%[2]d"}]},`, n, n+1)
	}
	after := compile(t, `{"$ref":"#/$defs/a0","$defs":{`+defs.String()+`"a60":{"type":"string"}}}`)
	require.Equal(t, Undecided, Compare(compile(t, `{"const":1}`), after, Backward)[0].Result)
}
