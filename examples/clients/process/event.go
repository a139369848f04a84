package process

import (
	"cmp"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/postrider/postrider/inbox"
)

// event is a record whose headers have been read. Its Time is the origin time, and its EventID is valid or empty.
type event struct {
	inbox.Record
	group, eventType  string
	replayed, discard bool
}

// timeText finds a time that the relay's header format may have wrapped in quotes or JSON.
var timeText = regexp.MustCompile(`\d{4}-\d\d-\d\dT[\d:.]+(Z|[+-]\d\d:\d\d)`)

func newEvent(r inbox.Record, group string) event {
	e := event{Record: r, group: group, replayed: r.Topic == group+".replay"}
	e.eventType = cmp.Or(e.header("event_type"), e.header("ce_type"), e.header("eventType"))
	id := cmp.Or(e.header("event_id"), e.header("id"), e.header("ce_id"))
	if e.replayed {
		id = cmp.Or(e.header("postrider_dead_event_id"), id)
		e.discard = e.header("postrider_replay_discard") != ""
	}
	if utf8.ValidString(id) && !strings.ContainsRune(id, 0) && utf8.RuneCountInString(id) <= 255 {
		e.EventID = id
	}
	// A replay has a new timestamp, with which it would pass the inbox's horizon.
	for _, name := range []string{"postrider_replay_origin_time", "postrider_origin_time"} {
		if at, err := time.Parse(time.RFC3339, timeText.FindString(e.header(name))); err == nil && at.Before(e.Time) {
			e.Time = at
		}
	}
	return e
}

func (e event) header(name string) string {
	for _, h := range slices.Backward(e.Headers) {
		if h.Name == name {
			return string(h.Value)
		}
	}
	return ""
}

func (e event) deadLetter(class string, cause error, attempts int) inbox.Record {
	headers := slices.DeleteFunc(slices.Clone(e.Headers), func(h inbox.Header) bool {
		return strings.HasPrefix(h.Name, "postrider_dead_") || strings.HasPrefix(h.Name, "postrider_origin_")
	})
	add := func(name string, value any) {
		headers = append(headers, inbox.Header{Name: name, Value: fmt.Append(nil, value)})
	}
	addOriginal := func(name string, value any) {
		if e.replayed && e.header(name) != "" {
			value = e.header(name)
		}
		add(name, value)
	}
	reason := cause.Error()
	add("postrider_dead_group", e.group)
	addOriginal("postrider_dead_topic", e.Topic)
	addOriginal("postrider_dead_partition", e.Partition)
	addOriginal("postrider_dead_offset", e.Offset)
	add("postrider_dead_class", class)
	add("postrider_dead_reason", strings.ToValidUTF8(reason[:min(len(reason), 1024)], ""))
	add("postrider_dead_attempts", attempts)
	add("postrider_dead_last", time.Now().UTC().Format(time.RFC3339Nano))
	add("postrider_origin_time", e.Time.UTC().Format(time.RFC3339Nano))
	if e.EventID != "" {
		add("postrider_dead_event_id", e.EventID)
	}
	return inbox.Record{Topic: e.group + ".dead", Key: e.Key, Value: e.Value, Headers: headers}
}
