package duration

import (
	"errors"
	"strings"
	"time"
)

// ParseTime reads a date or a time. Without a zone it is in UTC.
func ParseTime(text string) (time.Time, bool) {
	for _, layout := range []string{time.RFC3339, "2006-01-02T15:04:05Z07", "2006-01-02T15:04:05", "2006-01-02T15:04Z07:00", "2006-01-02T15:04", time.DateOnly} {
		if t, err := time.Parse(layout, strings.Replace(strings.TrimSpace(text), " ", "T", 1)); err == nil {
			return t, true
		}
	}
	return time.Time{}, false
}

// Bound is one end of a period: a time, or an age by the clock of whatever is searched. The zero value is no bound.
type Bound struct {
	Time time.Time
	Age  time.Duration
}

// Set implements pflag.Value. An empty text is no bound.
func (b *Bound) Set(text string) error {
	if text = strings.TrimSpace(text); text == "" {
		*b = Bound{}
		return nil
	} else if text == "now" {
		text = "0s"
	}
	if age, err := Parse(text); err == nil && age >= 0 {
		*b = Bound{Age: max(age, 1)}
	} else if t, ok := ParseTime(text); ok {
		*b = Bound{Time: t}
	} else {
		return errors.New("not an age or a time; use a value such as 24h, 2026-03-01 or 2026-03-01T12:00:00+08:00")
	}
	return nil
}

// String returns a text that Set takes.
func (b Bound) String() string {
	switch {
	case b.Age > 0:
		return b.Age.String()
	case b.IsZero():
		return ""
	}
	return b.Time.UTC().Format(time.RFC3339Nano)
}

// Type implements pflag.Value.
func (Bound) Type() string { return "time" }

// IsZero reports whether there is no bound.
func (b Bound) IsZero() bool { return b.Age == 0 && b.Time.IsZero() }

// At returns the bound's time, which is zero if there is none.
func (b Bound) At(now time.Time) time.Time {
	if b.Age > 0 {
		return now.Add(-b.Age)
	}
	return b.Time
}
