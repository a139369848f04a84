package ops

import (
	"maps"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/postrider/postrider/internal/base/diagnosis"
	"github.com/postrider/postrider/relay/internal/event"
	"github.com/postrider/postrider/relay/internal/source/table/sqlstore"
	"github.com/postrider/postrider/relay/internal/text/duration"
)

// FilterStates are the states that a filter can select.
var FilterStates = []event.State{event.StateNew, event.StateScheduled, event.StateSending, event.StateSent, event.StateFailed, event.StateDead,
	event.StateDiscarded, sqlstore.StateAhead, event.StateAbandoned, event.StateUnknown}

// FilterStateNames lists FilterStates for help and error messages.
const FilterStateNames = "NEW, SENDING, SENT, FAILED, DEAD, DISCARDED, SCHEDULED (new, due later), AHEAD (new, dated in the future), ABANDONED (expired claim) or UNKNOWN"

var filterParameters = []string{"id", "status", "type", "aggregate_type", "key", "topic", "since", "until", "error", "limit"}

func textFilters(f *event.Filter) map[string]*string {
	return map[string]*string{"type": &f.Type, "aggregate_type": &f.AggregateType, "key": &f.Key, "topic": &f.Topic, "error": &f.Error}
}

func timeFilters(f *event.Filter) map[string]*duration.Bound {
	return map[string]*duration.Bound{"since": &f.Period.Since, "until": &f.Period.Until}
}

// ParseFilter reads a filter from query parameters, skipping empty values. paging names the caller's other
// parameters, of which only "after" is read.
// Any other unknown name is an error, because dropping a misspelled filter would select more events.
func ParseFilter(query url.Values, paging ...string) (f event.Filter, err error) {
	known := slices.Concat(filterParameters, paging)
	for _, name := range slices.Sorted(maps.Keys(query)) {
		switch {
		case slices.Contains(paging, name) && name != "after":
			continue
		case !slices.Contains(known, name):
			return f, badFilter(strconv.Quote(name), "is unknown", "use "+strings.Join(known, ", "))
		case len(query[name]) > 1 && name != "id" && name != "status":
			return f, badFilter(name, "is given more than once", "only id and status can be repeated")
		case len(query[name]) > repairBatch:
			return f, badFilter(name, "has too many values", "pass at most "+strconv.Itoa(repairBatch))
		}
		for _, value := range query[name] {
			if err := setFilter(&f, name, value); err != nil {
				return f, err
			}
		}
	}
	return f, nil
}

func setFilter(f *event.Filter, name, value string) (err error) {
	if value == "" {
		return nil
	}
	binary := name == "id" || name == "key" // their columns may hold any bytes
	if !binary && (!utf8.ValidString(value) || strings.ContainsRune(value, 0)) {
		return badFilter(name, "is not valid text", "use UTF-8 without NUL characters")
	}
	switch name {
	case "id":
		f.EventIDs = append(f.EventIDs, value)
	case "after":
		f.After = event.RowID(value)
	case "status":
		for word := range strings.SplitSeq(value, ",") {
			state := event.State(strings.ToUpper(strings.TrimSpace(word)))
			if !slices.Contains(FilterStates, state) {
				return badFilter(name, "has the unknown state "+strconv.Quote(word), "use "+FilterStateNames)
			}
			if !slices.Contains(f.States, state) {
				f.States = append(f.States, state)
			}
		}
	case "since", "until":
		// A period that begins now or later is a slip, because it selects nothing.
		if since := &f.Period.Since; timeFilters(f)[name].Set(value) != nil || since.Age == 1 || since.Time.After(time.Now()) {
			return badFilter(name, "is not a positive duration or a past time", "use a duration such as 30m, 24h or 7d, or a time such as 2026-03-01T12:00Z")
		}
	case "limit":
		if f.Limit, err = strconv.Atoi(strings.TrimSpace(value)); err != nil || f.Limit < 1 {
			return badFilter(name, "is not a positive integer", "use a number such as 50")
		}
	default:
		*textFilters(f)[name] = value
	}
	return nil
}

func badFilter(name, reason, fix string) error {
	return diagnosis.Usage.New("filter "+name, reason).Say(fix)
}

// FilterValues is the inverse of ParseFilter, without the paging parameters limit and after.
func FilterValues(f event.Filter) url.Values {
	query := url.Values{}
	for name, value := range textFilters(&f) {
		if *value != "" {
			query.Set(name, *value)
		}
	}
	for _, id := range f.EventIDs {
		query.Add("id", id)
	}
	for name, bound := range timeFilters(&f) {
		if !bound.IsZero() {
			query.Set(name, bound.String())
		}
	}
	var states []string
	for _, state := range f.States {
		states = append(states, string(state))
	}
	if len(states) > 0 {
		query.Set("status", strings.Join(states, ","))
	}
	return query
}

// Selective reports whether f has a condition. A filter without one matches every event.
func Selective(f event.Filter) bool { return len(FilterValues(f)) > 0 }
