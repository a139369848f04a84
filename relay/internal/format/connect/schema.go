// Package connect writes values as Debezium and Kafka Connect's converters do, byte for byte.
//
// A value is nil, a bool, an int64, a float32, a float64, a string, a []byte, a decimal, an instant, or a []any that
// holds the items of an array or the fields of a struct. Its Schema says which.
package connect

import (
	"slices"
	"unicode/utf8"
)

// Type is one of Connect's types, spelled as its JSON converter does.
type Type string

// The types.
const (
	Boolean Type = "boolean"
	Int16   Type = "int16"
	Int32   Type = "int32"
	Int64   Type = "int64"
	Float   Type = "float"
	Double  Type = "double"
	String  Type = "string"
	Bytes   Type = "bytes"
	Array   Type = "array"
	Struct  Type = "struct"
)

// Schema describes a value. It is not modified once it is in use.
type Schema struct {
	Type       Type
	Optional   bool
	Name       string
	Version    int
	Parameters [][2]string
	Default    any
	Items      *Schema
	Fields     []Field
}

// Field is a member of a struct.
type Field struct {
	Name   string
	Schema *Schema
}

// Datum is a value with its schema. The schema is nil only for a string.
type Datum struct {
	Schema *Schema
	Value  any
}

var (
	optionalString  = &Schema{Type: String, Optional: true}
	optionalBytes   = &Schema{Type: Bytes, Optional: true}
	optionalBoolean = &Schema{Type: Boolean, Optional: true}
	optionalInt32   = &Schema{Type: Int32, Optional: true}
	optionalInt64   = &Schema{Type: Int64, Optional: true}
	optionalDouble  = &Schema{Type: Double, Optional: true}
)

// Text returns an optional string, which is null for nil.
func Text(text []byte) Datum {
	if text == nil {
		return Datum{Schema: optionalString}
	}
	return Datum{optionalString, string(text)}
}

// IsUTF8 reports whether all text in the value is valid. SQLite and SQL_ASCII databases store any bytes as text.
func (d Datum) IsUTF8() bool {
	switch v := d.Value.(type) {
	case string:
		return utf8.ValidString(v)
	case []any:
		return !slices.ContainsFunc(v, func(member any) bool { return !Datum{Value: member}.IsUTF8() })
	}
	return true
}

// Add appends a field to a struct that is being built.
func (d *Datum) Add(name string, field Datum) {
	values, _ := d.Value.([]any)
	if field.Schema == nil {
		field.Schema = optionalString
	}
	d.Schema.Fields, d.Value = append(d.Schema.Fields, Field{name, field.Schema}), append(values, field.Value)
}

// fieldIndex tries the likely position first, since the objects of a payload mostly have their members in one order.
func (s *Schema) fieldIndex(name string, likely int) int {
	if likely < len(s.Fields) && s.Fields[likely].Name == name {
		return likely
	}
	return slices.IndexFunc(s.Fields, func(f Field) bool { return f.Name == name })
}

// sameShape compares two schemas of one expanded field, whose names are equal.
func (s *Schema) sameShape(other *Schema) bool {
	return s == other || s.Type == other.Type && s.Optional == other.Optional && (s.Items == nil || s.Items.sameShape(other.Items)) &&
		slices.EqualFunc(s.Fields, other.Fields, func(a, b Field) bool { return a.Name == b.Name && a.Schema.sameShape(b.Schema) })
}
