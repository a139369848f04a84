package config

import (
	"strings"
	"time"

	"github.com/postrider/postrider/internal/base/diagnosis"
	"github.com/postrider/postrider/relay/internal/event/schedule"
	"github.com/postrider/postrider/relay/internal/text/duration"
)

const defaultScheduleMargin = "1m"

// parseScheduleMargin returns event.Table.ScheduleMargin, which is zero for the default.
func parseScheduleMargin(text string) (margin time.Duration, valid bool) {
	switch text = strings.TrimSpace(text); strings.ToLower(text) {
	case "":
		return 0, true
	case "never":
		return schedule.Never, true
	}
	margin, err := duration.Parse(text)
	if valid = err == nil && margin >= schedule.MinDelay; !valid || margin == schedule.DefaultMargin {
		return 0, valid
	}
	return margin, true
}

func (c *checker) scheduleMargin() {
	if margin, valid := parseScheduleMargin(c.Outbox.ScheduleMargin); !valid {
		c.bad("outbox.schedule_margin", show(c.Outbox.ScheduleMargin)+" is not a duration of at least 1s",
			diagnosis.Say("use a time longer than your slowest transaction, such as 5m, or never if no service schedules events"))
	} else if margin != 0 && c.Table().Own {
		c.Notices = append(c.Notices, "outbox.schedule_margin: ignored for Postrider's own table, where any next_retry_at is a schedule")
	}
}
