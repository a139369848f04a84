package followup

import (
	"bytes"
	"encoding/json"
	"maps"
	"math/big"
	"slices"
	"strings"
	"unicode/utf8"
)

// SamePayload reports whether a stored payload is the written one, which a JSON column may have rewritten. Nil is a tombstone.
func SamePayload(written, stored []byte) bool {
	if same := bytes.Equal(written, stored); same || written == nil || stored == nil {
		return same && (written == nil) == (stored == nil)
	}
	var values [2]any
	for i, text := range [][]byte{written, stored} {
		d := json.NewDecoder(bytes.NewReader(text))
		if d.UseNumber(); !utf8.Valid(text) || !json.Valid(text) || d.Decode(&values[i]) != nil {
			return false
		}
	}
	return sameJSON(values[0], values[1])
}

func sameJSON(a, b any) bool {
	switch a := a.(type) {
	case map[string]any:
		b, ok := b.(map[string]any)
		return ok && maps.EqualFunc(a, b, sameJSON)
	case []any:
		b, ok := b.([]any)
		return ok && slices.EqualFunc(a, b, sameJSON)
	case json.Number:
		b, ok := b.(json.Number)
		return ok && canonical(a) == canonical(b)
	}
	return a == b
}

// canonical writes a number as its significant digits and an exponent. It never expands one such as 1e999999999.
func canonical(n json.Number) string {
	mantissa, power, _ := strings.Cut(strings.ToLower(string(n)), "e")
	mantissa, negative := strings.CutPrefix(mantissa, "-")
	whole, fraction, _ := strings.Cut(mantissa, ".")
	digits, exponent := strings.TrimRight(whole+fraction, "0"), new(big.Int)
	if digits == "" {
		return "0"
	} else if power != "" {
		exponent.SetString(power, 10)
	}
	exponent.Add(exponent, big.NewInt(int64(len(whole)-len(digits))))
	if digits = strings.TrimLeft(digits, "0"); negative {
		digits = "-" + digits
	}
	return digits + "e" + exponent.String()
}
