package avrojson

import (
	"encoding/json"
	"fmt"
	"math"
	"math/big"
	"math/rand/v2"
	"reflect"
	"testing"
	"time"

	"github.com/linkedin/goavro/v2"
	"github.com/stretchr/testify/require"

	"github.com/postrider/postrider/relay/internal/tests/tier"
)

// generated is a type that draws its own values, each as a service writes it and as goavro takes it.
type generated struct {
	schema, tag string
	draw        func() (written, native any)
}

type generator struct {
	*rand.Rand
	names int
	stray bool // The next record gets a member that no schema has.
}

func (g *generator) name() string {
	g.names++
	return fmt.Sprint("n", g.names)
}

func (g *generator) oneOf(types ...generated) generated { return types[g.IntN(len(types))] }

func primitive[T any](kind string, draw func() T) generated {
	return generated{`"` + kind + `"`, kind, func() (any, any) {
		v := draw()
		return v, v
	}}
}

// text returns one of the types that are written as a JSON string.
func (g *generator) text() generated {
	enum := g.name()
	return g.oneOf(
		primitive("string", func() string { return string([]rune{g.Int32N(128), g.Int32N(0xd000), 0x1f600}[:g.IntN(4)]) }),
		generated{`{"type":"enum","name":"` + enum + `","symbols":["s0","s1"]}`, enum, primitive("", func() string { return fmt.Sprint("s", g.IntN(2)) }).draw},
		generated{`"bytes"`, "bytes", func() (any, any) {
			b := g.Int32N(256)
			return string(b), []byte(string(b))
		}})
}

func (g *generator) logical() generated {
	return g.oneOf(
		generated{schema: money, draw: func() (any, any) {
			sum := big.NewRat(g.Int64N(199_999)-99_999, 100)
			return json.Number(sum.FloatString(2)), sum
		}},
		generated{schema: logical("long", "timestamp-micros"), draw: func() (any, any) {
			at := time.UnixMicro(g.Int64N(1<<52) - 1<<51)
			return at.In(time.FixedZone("", 1800*g.IntN(20))), at
		}},
		generated{schema: `"bytes"`, draw: func() (any, any) {
			b := [2]byte{byte(g.UintN(256)), byte(g.UintN(256))}
			return b, b[:]
		}},
		primitive("int", func() int32 { return int32(g.Uint32()) }),
		primitive("float", func() float32 { return math.Float32frombits(g.Uint32() &^ (1 << 23)) }), // never infinite
		primitive("double", func() float64 { return math.Float64frombits(g.Uint64() &^ (1 << 52)) }))
}

func (g *generator) anyType(depth int) generated {
	switch kind := g.IntN(6); {
	case depth == 0 || kind == 0:
		return g.oneOf(g.text(), g.logical())
	case kind == 1:
		return g.collection(g.anyType(depth-1), g.IntN(2) == 0)
	case kind == 2:
		return g.record(g.anyType(depth-1), g.anyType(depth-1))
	}
	return g.union(depth)
}

func (g *generator) collection(element generated, isMap bool) generated {
	if isMap {
		return generated{mapOf(element.schema), "map", func() (any, any) {
			written, native := map[string]any{}, map[string]any{}
			for _, key := range []string{"", "é", "string"}[:g.IntN(4)] {
				written[key], native[key] = element.draw()
			}
			return written, native
		}}
	}
	return generated{array(element.schema), "array", func() (any, any) {
		size := g.IntN(3)
		written, native := make([]any, size), make([]any, size)
		for i := range size {
			written[i], native[i] = element.draw()
		}
		return written, native
	}}
}

// record gives every record the same two fields besides its own, so that one without any fits as part of the others.
func (g *generator) record(own ...generated) generated {
	name, fields := g.name(), []string{`id:"int"`, `count:"long","default":7`}
	for i, t := range own {
		fields = append(fields, fmt.Sprintf("%s_%d:%s", name, i, t.schema))
	}
	return generated{record(name, fields...), name, func() (any, any) {
		written, native := map[string]any{"id": 1}, map[string]any{"id": 1, "count": 7}
		if g.IntN(2) == 0 {
			written["count"], native["count"] = 8, 8
		}
		for i, t := range own {
			field := fmt.Sprintf("%s_%d", name, i)
			written[field], native[field] = t.draw()
		}
		if g.stray {
			written["stray"], g.stray = nil, false
		}
		return written, native
	}}
}

// union shuffles branches of which several could take a value, but only one without loss.
func (g *generator) union(depth int) generated {
	branches := []generated{
		primitive("null", func() any { return nil }),
		primitive("boolean", func() bool { return g.IntN(2) == 0 }),
		primitive("long", func() int64 { return g.Int64() | 1<<53 | 1 }),
		primitive("double", func() float64 { return float64(g.IntN(1000)) + 0.1 }),
		g.text(), g.collection(g.anyType(depth-1), false),
		g.record(), g.record(g.text(), g.anyType(depth-1)), g.record(g.anyType(depth-1), g.logical()),
	}
	g.Shuffle(len(branches), reflect.Swapper(branches))
	branches = branches[:1+g.IntN(len(branches))]
	var schemas []string
	for _, b := range branches {
		schemas = append(schemas, b.schema)
	}
	return generated{schema: union(schemas...), draw: func() (any, any) {
		branch := g.oneOf(branches...)
		written, native := branch.draw()
		if g.IntN(8) == 0 {
			written = map[string]any{branch.tag: written}
		}
		return written, goavro.Union(branch.tag, native)
	}}
}

func TestGeneratedValuesArriveAsWrittenOrFail(t *testing.T) {
	for stream := range tier.Pick[uint64](200, 3000) {
		g := &generator{Rand: rand.New(rand.NewPCG(tier.Seed(t), stream))}
		generatedType := g.anyType(3)
		schema := generatedType.schema
		codec, err := goavro.NewCodec(schema)
		require.NoError(t, err)
		read := func(data []byte) any {
			native, rest, err := codec.NativeFromBinary(data)
			require.NoError(t, err)
			require.Empty(t, rest)
			return native
		}
		var previous []byte
		for i := range 5 {
			g.stray = i == 0
			written, native := generatedType.draw()
			document, err := json.Marshal(written)
			require.NoError(t, err)
			want, err := codec.BinaryFromNative([]byte{}, native)
			require.NoError(t, err)
			what := fmt.Sprintf("stream %d: %s under %s", stream, document, schema)

			got, err := encode(t, schema, "", string(document))
			if i == 0 && !g.stray {
				require.Error(t, err, what)
				require.Error(t, compare(t, schema, "", string(document), want), what)
				continue
			}
			require.NoError(t, err, what)
			require.Equal(t, read(want), read(got.Data), what)
			require.Empty(t, got.Rounded, what)
			if previous != nil && !reflect.DeepEqual(read(want), read(previous)) {
				require.Error(t, compare(t, schema, "", string(document), previous), what)
			}
			previous = want
		}
	}
}
