package avrojson

import (
	"encoding/binary"
	"fmt"
	"math/big"
	"strconv"
	"strings"
	"time"

	"github.com/postrider/postrider/internal/base/jsonpath"
)

// timeUnits has the unit of each logical type that counts time.
var timeUnits = map[string]time.Duration{
	"date":        24 * time.Hour,
	"time-millis": time.Millisecond, "timestamp-millis": time.Millisecond, "local-timestamp-millis": time.Millisecond,
	"time-micros": time.Microsecond, "timestamp-micros": time.Microsecond, "local-timestamp-micros": time.Microsecond,
	"timestamp-nanos": time.Nanosecond, "local-timestamp-nanos": time.Nanosecond,
}

// annotate moves a logical type from a definition to its node, if it is valid there.
func (n *node) annotate(object map[string]any) {
	logical := attribute[string](object, "logicalType")
	delete(object, "logicalType")
	if n.logical != "" {
		return
	}
	valid := timeUnits[logical] != 0 && n.kind == "long"
	switch logical {
	case "date", "time-millis":
		valid = n.kind == "int"
	case "uuid":
		valid = n.kind == "string" || n.kind == "fixed" && n.size == 16
	case "big-decimal":
		valid = n.kind == "bytes"
	case "decimal":
		n.precision, n.scale = intAttribute(object, "precision"), intAttribute(object, "scale")
		valid = (n.kind == "bytes" || n.kind == "fixed") && n.precision > 0 && n.scale >= 0 && n.scale <= min(n.precision, maxDigits)
	}
	if valid {
		n.logical = logical
	}
}

func intAttribute(object map[string]any, name string) int {
	n, _ := strconv.Atoi(fmt.Sprint(object[name]))
	return n
}

func (n *node) isDecimal() bool   { return strings.HasSuffix(n.logical, "decimal") }
func (n *node) isTimeOfDay() bool { return strings.HasPrefix(n.logical, "time-") }

// parseTime reads RFC 3339 text. Dates and local timestamps have no zone, so they take the clock time as written.
func (n *node) parseTime(text string) (t time.Time, zoneLost, ok bool) {
	t, err := time.Parse(time.RFC3339Nano, text)
	if strings.HasPrefix(n.logical, "timestamp") {
		return t, false, err == nil
	}
	if err != nil && n.logical == "date" {
		t, err = time.Parse(time.DateOnly, text)
	} else if err != nil {
		t, err = time.Parse("2006-01-02T15:04:05", text)
	}
	_, offset := t.Zone()
	return t.Add(time.Duration(offset) * time.Second), offset != 0, err == nil && !n.isTimeOfDay()
}

func appendTime(b []byte, n *node, text string) ([]byte, fit) {
	t, zoneLost, ok := n.parseTime(text)
	unit := timeUnits[n.logical]
	kept := t.Truncate(unit)
	var count int64
	switch unit {
	case time.Nanosecond:
		count = t.UnixNano()
		ok = ok && time.Unix(0, count).Equal(t) // A long holds only the years 1678 to 2262.
	case time.Microsecond:
		count = t.UnixMicro()
	default:
		count = kept.UnixMilli() / unit.Milliseconds()
	}
	if zoneLost || !kept.Equal(t) {
		return binary.AppendVarint(b, count), fitIf(ok, rounded)
	}
	return binary.AppendVarint(b, count), fitIf(ok, respelled)
}

func appendDecimal(b []byte, n *node, v jsonpath.Value) ([]byte, fit) {
	number, ok := parseNumber(string(v.Text()))
	if !ok {
		return b, unfit
	}
	result := exact
	if v[0] == '"' {
		result = respelled
	}
	scale := max(0, -number.exponent)
	if n.logical == "big-decimal" {
		return appendBytes(b, binary.AppendVarint(appendBytes(nil, twosComplement(number.unscaled(scale), 0)), int64(scale))), result
	}
	if scale > n.scale || len(number.digits)+number.exponent > n.precision-n.scale || n.size > maxDigits {
		return b, unfit
	}
	return appendBinary(b, n, twosComplement(number.unscaled(n.scale), n.size), result)
}

// twosComplement returns as few bytes as possible, but at least size.
func twosComplement(n *big.Int, size int) []byte {
	if n.Sign() >= 0 {
		return n.FillBytes(make([]byte, max(size, n.BitLen()/8+1)))
	}
	b := twosComplement(new(big.Int).Not(n), size)
	for i := range b {
		b[i] = ^b[i]
	}
	return b
}
