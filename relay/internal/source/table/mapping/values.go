package mapping

import (
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/postrider/postrider/relay/internal/event"
	"github.com/postrider/postrider/relay/internal/text/duration"
)

// Null stands for SQL NULL in a list of status values.
const Null = "NULL"

// Value is a column value as configured. The store converts Text to the column's type.
type Value struct {
	Text string
	Null bool
}

// Condition selects the rows whose column holds one of the values.
type Condition struct {
	Column string
	Values []Value
}

// Assignment is written when a row is marked as sent: Value or, if Now is set, the database time plus Offset.
type Assignment struct {
	Column string
	Value  Value
	Now    bool
	Offset time.Duration
}

// Values reads a comma-separated list of status values.
func Values(list string) (values []Value) {
	for _, text := range split(list) {
		if strings.EqualFold(text, Null) {
			values = append(values, Value{Null: true})
		} else {
			values = append(values, Value{Text: text})
		}
	}
	return values
}

// Single reads the value of a state other than new, which is never a list.
func Single(text string) []Value {
	if strings.Contains(text, ",") {
		return []Value{{Text: text}}
	}
	return Values(text)
}

// Pending reads the values of states.new.
func Pending(s event.States) []Value {
	if s.New == s.Failed {
		return Single(s.New)
	}
	return Values(s.New)
}

func split(list string) []string {
	if list == "" {
		return nil
	}
	parts := strings.Split(list, ",")
	for i := range parts {
		parts[i] = strings.TrimSpace(parts[i])
	}
	return parts
}

// Conditions checks the columns, and sorts them by name.
func Conditions(columns event.ColumnValues) (conditions []Condition, err error) {
	for _, name := range slices.Sorted(maps.Keys(columns)) {
		if err := checkColumn(name); err != nil {
			return nil, fmt.Errorf("%q %w", name, err)
		}
		c := Condition{Column: name}
		for _, value := range columns[name] {
			if value == nil {
				c.Values = append(c.Values, Value{Null: true})
			} else {
				c.Values = append(c.Values, Value{Text: *value})
			}
		}
		if c.Values == nil {
			return nil, fmt.Errorf("has no value for column %q", name)
		}
		conditions = append(conditions, c)
	}
	return conditions, nil
}

var nowPlus = regexp.MustCompile(`(?i)^(?:now|current_timestamp)(?:\(\))?\s*([+-].*)?$`)

func assignments(columns event.ColumnValues) (list []Assignment, err error) {
	conditions, err := Conditions(columns)
	for _, c := range conditions {
		if len(c.Values) > 1 {
			return nil, fmt.Errorf("has more than one value for column %q", c.Column)
		}
		a := Assignment{Column: c.Column, Value: c.Values[0]}
		if match := nowPlus.FindStringSubmatch(a.Value.Text); match != nil {
			a.Now, a.Value = true, Value{}
			if offset := match[1]; offset != "" {
				if a.Offset, err = duration.Parse(strings.TrimSpace(offset[1:])); err != nil || offset[0] == '-' || a.Offset < 0 {
					return nil, fmt.Errorf("has an invalid time for column %q; use now, or a later time such as now + 24h", c.Column)
				}
			}
		}
		list = append(list, a)
	}
	return list, err
}
