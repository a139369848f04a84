package connect

import (
	"bytes"
	"math"
	"math/big"
	"strconv"
	"strings"
	"time"
)

// decimal is Java's BigDecimal.
type decimal struct {
	unscaled *big.Int
	scale    int
}

func parseDecimal(text string, scale int) (decimal, bool) {
	whole, fraction, _ := strings.Cut(text, ".")
	if len(fraction) > scale {
		return decimal{}, false
	}
	unscaled, ok := new(big.Int).SetString(whole+fraction+strings.Repeat("0", scale-len(fraction)), 10)
	return decimal{unscaled, scale}, ok
}

// bytes returns the unscaled value in two's complement, as short as possible.
func (d decimal) bytes() []byte {
	if d.unscaled.Sign() >= 0 {
		return d.unscaled.FillBytes(make([]byte, d.unscaled.BitLen()/8+1))
	}
	inverse := new(big.Int).Not(d.unscaled)
	b := inverse.FillBytes(make([]byte, inverse.BitLen()/8+1))
	for i := range b {
		b[i] = ^b[i]
	}
	return b
}

// append follows BigDecimal.toString, which uses an exponent below 1e-6.
func (d decimal) append(b []byte) []byte {
	digits, negative := strings.CutPrefix(d.unscaled.String(), "-")
	if negative {
		b = append(b, '-')
	}
	point := len(digits) - d.scale
	switch {
	case d.scale == 0:
		return append(b, digits...)
	case point > 0:
		return append(b, digits[:point]+"."+digits[point:]...)
	case point > -6:
		return append(b, "0."+strings.Repeat("0", -point)+digits...)
	}
	return append(b, strings.TrimSuffix(digits[:1]+"."+digits[1:], ".")+"E"+strconv.Itoa(point-1)...)
}

// appendFloat follows Java's Double.toString and Float.toString.
func appendFloat(b []byte, f float64, bits int) []byte {
	switch {
	case math.IsNaN(f):
		return append(b, "NaN"...)
	case math.IsInf(f, 1):
		return append(b, "Infinity"...)
	case math.IsInf(f, -1):
		return append(b, "-Infinity"...)
	case !needsExponent(f):
		start := len(b)
		if b = strconv.AppendFloat(b, f, 'f', -1, bits); bytes.IndexByte(b[start:], '.') < 0 {
			b = append(b, ".0"...)
		}
		return b
	}
	mantissa, exponent, _ := strings.Cut(strconv.FormatFloat(f, 'e', -1, bits), "e")
	if b = append(b, mantissa...); !strings.Contains(mantissa, ".") {
		b = append(b, ".0"...)
	}
	n, _ := strconv.ParseInt(exponent, 10, 64)
	return strconv.AppendInt(append(b, 'E'), n, 10)
}

func needsExponent(f float64) bool { return f != 0 && (math.Abs(f) < 1e-3 || math.Abs(f) >= 1e7) }

const millisPerDay = 24 * 60 * 60 * 1000

// instant is one of Connect's own dates or timestamps.
type instant struct {
	millis int64
	date   bool
}

// number is the value in the unit of its schema.
func (t instant) number() int64 {
	if t.date {
		return t.millis / millisPerDay
	}
	return t.millis
}

// append chooses the layout by the value, as Connect does.
func (t instant) append(b []byte) []byte {
	layout := "2006-01-02T15:04:05.000Z"
	if t.millis < millisPerDay {
		layout = "15:04:05.000Z"
	} else if t.millis%millisPerDay == 0 {
		layout = time.DateOnly
	}
	return time.UnixMilli(t.millis).UTC().AppendFormat(b, layout)
}
