package connect

import (
	"cmp"
	"encoding/binary"
	"math"
	"strconv"
	"strings"
)

var avroTypes = map[Type]string{Boolean: "boolean", Int16: "int", Int32: "int", Int64: "long", Float: "float", Double: "double", String: "string", Bytes: "bytes"}

// AvroSchema returns the schema that Connect's Avro converters derive. The value as a whole is not made nullable.
func (d Datum) AvroSchema() []byte {
	w := avroWriter{b: make([]byte, 0, 256)}
	w.required(cmp.Or(d.Schema, optionalString))
	return w.b
}

type avroWriter struct {
	b       []byte
	unnamed int
}

func (w *avroWriter) add(text string) { w.b = append(w.b, text...) }

func (w *avroWriter) member(name, value string) {
	w.b = appendQuoted(append(append(append(w.b, `,"`...), name...), `":`...), value, false)
}

// nullIndex is the position of null in an optional value's union. A default must have the type that comes first.
func nullIndex(s *Schema) int64 {
	if s.Default != nil {
		return 1
	}
	return 0
}

func (w *avroWriter) schema(s *Schema) {
	switch {
	case !s.Optional:
		w.required(s)
	case nullIndex(s) == 0:
		w.add(`["null",`)
		w.required(s)
		w.add("]")
	default:
		w.add("[")
		w.required(s)
		w.add(`,"null"]`)
	}
}

func (w *avroWriter) required(s *Schema) {
	switch {
	case s.Type == Struct:
		w.record(s)
	case s.Type == Array:
		w.add(`{"type":"array","items":`)
		w.schema(s.Items)
	case s.Name == "" && s.Default == nil && s.Type != Int16:
		w.b = appendQuoted(w.b, avroTypes[s.Type], false)
		return
	default:
		w.add(`{"type":"` + avroTypes[s.Type] + `"`)
	}
	w.properties(s)
	w.add("}")
}

func (w *avroWriter) record(s *Schema) {
	name := s.Name
	if name == "" {
		if name, w.unnamed = "io.confluent.connect.avro.ConnectDefault", w.unnamed+1; w.unnamed > 1 {
			name += strconv.Itoa(w.unnamed)
		}
	}
	dot := strings.LastIndexByte(name, '.')
	w.add(`{"type":"record"`)
	if w.member("name", name[dot+1:]); dot > 0 {
		w.member("namespace", name[:dot])
	}
	w.add(`,"fields":[`)
	for i, f := range s.Fields {
		if i > 0 {
			w.add(",")
		}
		w.b = append(appendQuoted(append(w.b, `{"name":`...), f.Name, false), `,"type":`...)
		if w.schema(f.Schema); f.Schema.Optional || f.Schema.Default != nil {
			w.add(`,"default":`)
			w.defaultValue(f.Schema)
		}
		w.add("}")
	}
	w.add("]")
}

func (w *avroWriter) defaultValue(s *Schema) {
	d, isDecimal := s.Default.(decimal)
	if !isDecimal {
		w.b = appendJSON(w.b, s, s.Default)
		return
	}
	var latin1 []rune // Avro's spelling of bytes
	for _, c := range d.bytes() {
		latin1 = append(latin1, rune(c))
	}
	w.b = appendQuoted(w.b, string(latin1), false)
}

func (w *avroWriter) properties(s *Schema) {
	if s.Type == Int16 {
		w.member("connect.type", "int16")
	}
	if s.Version != 0 {
		w.add(`,"connect.version":` + strconv.Itoa(s.Version))
	}
	if s.Parameters != nil {
		w.b = appendParameters(append(w.b, `,"connect.parameters":`...), s)
	}
	if s.Default != nil {
		w.add(`,"connect.default":`)
		w.defaultValue(s)
	}
	if s.Name != "" {
		w.member("connect.name", s.Name)
	}
	switch strings.TrimPrefix(s.Name, "org.apache.kafka.connect.data.") {
	case s.Name:
	case "Decimal":
		w.add(`,"logicalType":"decimal","scale":` + s.Parameters[0][1] + `,"precision":` + s.Parameters[1][1])
	case "Date":
		w.member("logicalType", "date")
	case "Timestamp":
		w.member("logicalType", "timestamp-millis")
	}
}

// AppendAvro appends a value that is not null, in the binary encoding of its AvroSchema.
func (d Datum) AppendAvro(b []byte) []byte { return appendAvro(b, d.Schema, d.Value) }

func appendAvroMember(b []byte, s *Schema, value any) []byte {
	switch {
	case !s.Optional:
	case value == nil:
		return binary.AppendVarint(b, nullIndex(s))
	default:
		b = binary.AppendVarint(b, 1-nullIndex(s))
	}
	return appendAvro(b, s, value)
}

func appendAvro(b []byte, s *Schema, value any) []byte {
	switch v := value.(type) {
	case bool:
		if v {
			return append(b, 1)
		}
		return append(b, 0)
	case int64:
		return binary.AppendVarint(b, v)
	case instant:
		return binary.AppendVarint(b, v.number())
	case float32:
		return binary.LittleEndian.AppendUint32(b, math.Float32bits(v))
	case float64:
		return binary.LittleEndian.AppendUint64(b, math.Float64bits(v))
	case string:
		return append(binary.AppendVarint(b, int64(len(v))), v...)
	case []byte:
		return append(binary.AppendVarint(b, int64(len(v))), v...)
	case decimal:
		return appendAvro(b, s, v.bytes())
	case []any:
		if s.Type == Struct {
			for i, f := range s.Fields {
				b = appendAvroMember(b, f.Schema, v[i])
			}
			return b
		}
		if len(v) > 0 {
			b = binary.AppendVarint(b, int64(len(v)))
		}
		for _, item := range v {
			b = appendAvroMember(b, s.Items, item)
		}
	}
	return append(b, 0) // ends an array
}
