package avrojson

import (
	"encoding/binary"
	"encoding/json"
	"math"
	"math/big"
	"strconv"
	"strings"
	"time"
)

// maxDigits limits the length and the exponent of a number, and with them the cost of exact arithmetic.
const maxDigits = 1000

// number is digits × 10^exponent. The digits have no zeros at either end, so equal values have equal fields.
type number struct {
	negative bool
	digits   string
	exponent int
}

// parseNumber reads a JSON number.
func parseNumber(text string) (n number, ok bool) {
	if len(text) > maxDigits || strings.Trim(text, "+-.0123456789eE") != "" || !json.Valid([]byte(text)) {
		return n, false
	}
	text, n.negative = strings.CutPrefix(text, "-")
	if i := strings.IndexAny(text, "eE"); i >= 0 {
		n.exponent, _ = strconv.Atoi(text[i+1:]) // It saturates.
		text = text[:i]
	}
	if n.exponent < -maxDigits || n.exponent > maxDigits {
		return n, false
	}
	whole, fraction, _ := strings.Cut(text, ".")
	significant := strings.TrimRight(whole+fraction, "0")
	if significant == "" {
		return number{}, true
	}
	n.digits, n.exponent = strings.TrimLeft(significant, "0"), n.exponent+len(whole)-len(significant)
	return n, true
}

// unscaled returns the number times 10^scale, which must be an integer.
func (n number) unscaled(scale int) *big.Int {
	result, _ := new(big.Int).SetString("0"+n.digits+strings.Repeat("0", n.exponent+scale), 10)
	if n.negative {
		result.Neg(result)
	}
	return result
}

// printedBy reports whether f gives the number when it is printed with this format and precision.
func (n number) printedBy(f float64, format byte, precision, bits int) bool {
	printed, _ := parseNumber(strconv.FormatFloat(f, format, precision, bits))
	return printed == n
}

func (n *node) bits() int {
	if n.kind == "int" || n.kind == "float" {
		return 32
	}
	return 64
}

// appendInteger accepts any spelling of a whole number, such as 1.0 or 1e3.
func appendInteger(b []byte, n *node, text string) ([]byte, fit) {
	value, err := strconv.ParseInt(text, 10, n.bits())
	if err != nil {
		if whole, ok := parseNumber(text); ok && whole.exponent >= 0 && whole.exponent < 19 {
			value, err = strconv.ParseInt(whole.unscaled(0).String(), 10, n.bits())
		}
	}
	inRange := !n.isTimeOfDay() || value >= 0 && value < int64(24*time.Hour/timeUnits[n.logical])
	return binary.AppendVarint(b, value), fitIf(err == nil && inRange, exact)
}

func appendFloat(b []byte, f float64, bits int) []byte {
	if bits == 32 {
		return binary.LittleEndian.AppendUint32(b, math.Float32bits(float32(f)))
	}
	return binary.LittleEndian.AppendUint64(b, math.Float64bits(f))
}

// floatFit says how well a float of this size holds a number. A number must not become infinite.
func floatFit(text string, bits int) (float64, fit) {
	written, ok := parseNumber(text)
	if !ok {
		return 0, unfit
	}
	f, err := strconv.ParseFloat(text, bits)
	everyInteger := bits == 32 && math.Abs(f) < 1<<24 || bits == 64 && math.Abs(f) < 1<<53
	switch {
	case err != nil:
		return 0, unfit
	case everyInteger && written.printedBy(f, 'e', -1, 64), !everyInteger && written.printedBy(f, 'f', 0, 64):
		return f, exact
	case written.printedBy(f, 'e', -1, bits), written.printedBy(f, 'e', len(written.digits)-1, 64):
		return f, respelled
	case everyInteger && f != 0:
		return f, rounded
	case bits == 64:
		return f, coarse
	}
	return f, coarser
}
