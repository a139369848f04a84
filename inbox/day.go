package inbox

import (
	"encoding/hex"
	"errors"
	"strings"
	"time"

	"github.com/postrider/postrider/internal/base/replaytime"
)

// errNoDay continues "it ...".
var errNoDay = errors.New("is not a version 7 UUID, which Options.Columns.EventDay needs to determine the event's day")

// timeOfID reads the time, to the millisecond and in UTC, that begins a UUID of version 7, such as
// outbox.NewID makes. It is the only time that an event has wherever and however often it is delivered: a
// record's timestamp is another one when the event is sent again.
func timeOfID(id string) (time.Time, error) {
	if len(id) != 36 || id[8] != '-' || id[13] != '-' || id[14] != '7' || id[18] != '-' || id[23] != '-' {
		return time.Time{}, errNoDay
	}
	raw, err := hex.DecodeString(strings.ReplaceAll(id, "-", ""))
	if err != nil || len(raw) != 16 {
		return time.Time{}, errNoDay
	}
	var milliseconds int64
	for _, b := range raw[:6] {
		milliseconds = milliseconds<<8 | int64(b)
	}
	return time.UnixMilli(milliseconds).UTC(), nil
}

// dayOf returns the day in UTC as SQL writes it. Ids have been checked; what is none has the first day.
func dayOf(id string) string {
	at, err := timeOfID(id)
	if err != nil || at.Year() > 9999 {
		return "1970-01-01"
	}
	return at.Format(time.DateOnly)
}

// checkID returns an error that continues "it ...".
func (b *Inbox) checkID(id string) error {
	if err := checkText(id, b.maxID); err != nil || b.table.day == "" {
		return err
	}
	at, err := timeOfID(id)
	if err == nil && at.Year() > 9999 {
		return errNoDay
	}
	return err
}

// since returns the time from which the event may have been noted, which is what the horizon is compared
// with, and how old the event is at least. With days in the key the horizon is the beginning of a day and
// the id's day decides, so a record's time is not asked for.
func (b *Inbox) since(r Record) (from time.Time, age time.Duration, known bool) {
	if b.table.day != "" {
		at, err := timeOfID(r.EventID)
		if err != nil {
			return time.Time{}, 0, false
		}
		return at.Truncate(day), time.Since(at), true
	}
	for _, h := range r.Headers {
		r.Time = replaytime.Earliest(r.Time, h.Name, h.Value)
	}
	if r.Time.IsZero() { // It may be of any age.
		r.Time = time.Unix(0, 0)
	}
	return r.Time.Add(-aheadAtMost), time.Since(r.Time), true
}
