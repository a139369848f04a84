// Package duration parses the durations that users type: Go's syntax, plus days and weeks.
package duration

import (
	"errors"
	"math"
	"regexp"
	"strings"
	"time"
)

// Errors never quote the input, which could be a secret pasted into the wrong field.
var (
	errSyntax = errors.New("expected a duration with a unit, such as 500ms, 30s, 1h30m or 7d")
	errRange  = errors.New("duration is longer than 292 years")
)

var term = regexp.MustCompile(`^([0-9.]+) *([a-zµμ]+) *`)

var hoursIn = map[string]time.Duration{"d": 24, "w": 7 * 24}

// Parse accepts what time.ParseDuration does, the units d (24h) and w (7d), and spaces, as in "1d 12h".
func Parse(s string) (time.Duration, error) {
	s = strings.TrimSpace(s)
	if d, err := time.ParseDuration(s); err == nil {
		return d, nil
	}
	sign := time.Duration(-1)
	s, negative := strings.CutPrefix(s, "-")
	if !negative {
		sign, s = 1, strings.TrimPrefix(s, "+")
	}
	var total time.Duration
	for {
		m := term.FindStringSubmatch(s)
		if m == nil {
			return 0, errSyntax
		}
		unit, factor := m[2], time.Duration(1)
		if hours, ok := hoursIn[unit]; ok {
			unit, factor = "h", hours
		}
		d, err := time.ParseDuration(m[1] + unit)
		if err != nil {
			return 0, errSyntax
		}
		if d > (math.MaxInt64-total)/factor {
			return 0, errRange
		}
		total += d * factor
		if s = s[len(m[0]):]; s == "" {
			return sign * total, nil
		}
	}
}

// Value is a pflag.Value that uses Parse.
type Value time.Duration

// NewValue sets *p to the default and returns a flag value that writes to p.
func NewValue(p *time.Duration, def time.Duration) *Value {
	*p = def
	return (*Value)(p)
}

// Set implements pflag.Value.
func (v *Value) Set(s string) error {
	d, err := Parse(s)
	if err == nil {
		*v = Value(d)
	}
	return err
}

// String implements pflag.Value. Zero is "0", which pflag omits from help as an unset default.
func (v *Value) String() string {
	if *v == 0 {
		return "0"
	}
	return time.Duration(*v).String()
}

// Type implements pflag.Value.
func (*Value) Type() string { return "duration" }
