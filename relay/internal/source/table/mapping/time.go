package mapping

import (
	"regexp"
	"strconv"
	"strings"
	"time"

	"github.com/postrider/postrider/relay/internal/event"
	"github.com/postrider/postrider/relay/internal/event/schedule"
)

// The spellings of a time in a text column. The stores use the same patterns in SQL.
const (
	EpochPattern = `^[0-9]{10}([0-9]{3}){0,3}$` // other lengths may be dates, such as 20260105100000
	WallPattern  = `^[12][0-9]{3}-(0[1-9]|1[0-2])-[0-3][0-9][T ]([01][0-9]|2[0-3])(:[0-5][0-9]){2}([.][0-9]{1,9})?`
	ZonePattern  = `(Z|[+-](0[0-9]|1[0-4])(:?[0-5][0-9])?)`
)

var (
	epochText = regexp.MustCompile(EpochPattern)
	isoText   = regexp.MustCompile("(" + WallPattern + ")" + ZonePattern + "?$")
)

// EpochTime reads seconds, milliseconds, microseconds or nanoseconds since 1970, to the microsecond.
func EpochTime(text string) time.Time {
	n, err := strconv.ParseInt(text, 10, 64)
	if err != nil || n <= 0 {
		return time.Time{}
	}
	perSecond := int64(1)
	for perSecond < 1e9 && n/perSecond >= 1e11 {
		perSecond *= 1000
	}
	return time.Unix(n/perSecond, n%perSecond*(1e9/perSecond)).UTC().Truncate(time.Microsecond)
}

// ParseTime reads a time from a text column, or returns the zero time. If the text has no zone, local is true and
// the time is its wall clock.
func ParseTime(text string) (t time.Time, local bool) {
	if epochText.MatchString(text) {
		return EpochTime(text), false
	}
	match := isoText.FindStringSubmatch(text)
	if match == nil {
		return time.Time{}, false
	}
	zone := strings.ReplaceAll(text[len(match[1]):], ":", "")
	if len(zone) == len("+02") {
		zone += "00"
	}
	layout := time.DateTime
	if zone != "" {
		layout += "Z0700"
	}
	t, _ = time.Parse(layout, strings.Replace(match[1], "T", " ", 1)+zone)
	return t.UTC(), zone == "" && !t.IsZero()
}

// CreatedAt returns t in UTC, or the zero time for what writers store instead of NULL: a time up to 1970, or infinity.
func CreatedAt(t time.Time) time.Time {
	const year9000 = 221_845_392_000
	if seconds := t.Unix(); seconds <= 0 || seconds >= year9000 {
		return time.Time{}
	}
	return t.UTC()
}

// ScheduleRule returns what counts as a schedule in a table.
func ScheduleRule(t event.Table) schedule.Rule {
	return schedule.Rule{Own: t.Own, Margin: t.ScheduleMargin}
}

// NotBefore returns a row's next_retry_at in UTC if the event must go through the parked table, where the table's rule places it.
// That is so if it is not due, or if it had a delay, which a service may have extended since. Otherwise it returns the zero time.
// As with polling, the "never" of a dead row delays nothing.
func (l *Log) NotBefore(due, written, now time.Time) time.Time {
	rule := ScheduleRule(l.Table)
	kind := rule.Kind(due, written)
	undelayed := kind == schedule.Ordinary || kind == schedule.Short && (rule.Own || due.Before(written))
	if undelayed && !due.After(now) {
		return time.Time{}
	}
	return CreatedAt(due)
}

// Delay returns Event.Delay for a row from the change log or a snapshot, given its next_retry_at.
func Delay(e *event.Event, due time.Time) time.Duration {
	if e.RetryCount > 0 || e.State == event.StateFailed || !CreatedAt(due).After(e.CreatedAt) {
		return 0
	}
	return min(due.Sub(e.CreatedAt), e.Age)
}
