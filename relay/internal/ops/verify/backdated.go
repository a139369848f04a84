package verify

import (
	"fmt"
	"time"

	"github.com/postrider/postrider/internal/base/diagnosis"
	"github.com/postrider/postrider/relay/internal/event"
	"github.com/postrider/postrider/relay/internal/kafka/topicread"
)

var undatedNote = diagnosis.Say("some events count as expired by their record.timestamp, and no column says when they were sent; " +
	"if that was recently, raise the topic's retention.ms and run ").Run("postrider verify --repair")

// sentAt returns the latest time that a sent row shows, in milliseconds, and whether it is that of the sending.
func (c *Checker) sentAt(row *event.EventRow) (millis int64, exact bool) {
	switch marks := !c.cfg.LogOnly(); {
	case marks && row.Receipt == nil && c.cfg.Table().Columns.KafkaOffset != "": // a change of mode marked it, at any time after the sending
		return row.CreatedAt.UnixMilli(), false
	case !row.SentAt.IsZero():
		return row.SentAt.UnixMilli(), true
	default:
		return max(row.UpdatedAt.UnixMilli(), row.CreatedAt.UnixMilli()), marks && !row.UpdatedAt.IsZero()
	}
}

// expiredEarly reports whether the topic would still have a row's record but for the timestamp that it was given.
func (t *topic) expiredEarly(row *entry) bool {
	stamp, sent := time.UnixMilli(row.Stamp), time.UnixMilli(row.Sent)
	return row.Stamp != 0 && topicread.ExpiresEarly(sent.Sub(stamp), t.stampRetention) &&
		time.Since(stamp) > t.stampRetention && time.Since(sent) < t.stampRetention
}

func (t *topic) earlyExpiry() string {
	return fmt.Sprintf("deleted soon after it was sent: its record.timestamp is older than the topic's retention.ms (%d); "+
		"raise that or unset record.timestamp before a repair", t.retention)
}
