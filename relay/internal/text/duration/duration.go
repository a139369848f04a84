// Package duration parses the durations that users type: Go's syntax, plus days and weeks.
package duration

import (
	"errors"
	"regexp"
	"strings"
	"time"

	"github.com/xhit/go-str2duration/v2"
)

// The error never quotes the input, which could be a secret pasted into the wrong field.
var errSyntax = errors.New("expected a duration with a unit, such as 500ms, 30s, 1h30m or 7d")

var spacedUnit = regexp.MustCompile(` *(\pL+) *`)

// Parse accepts what time.ParseDuration does, the units d (24h) and w (7d), and spaces, as in "1d 12h".
func Parse(s string) (time.Duration, error) {
	d, err := str2duration.ParseDuration(spacedUnit.ReplaceAllString(strings.TrimSpace(s), "$1"))
	if err != nil {
		return 0, errSyntax
	}
	return d, nil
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
