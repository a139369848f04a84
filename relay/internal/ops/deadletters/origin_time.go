package deadletters

import (
	"regexp"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/postrider/postrider/inbox/consumer"
	"github.com/postrider/postrider/internal/kafka/copytopic"
)

// rejectedAge matches the reason that an older consumer gave for an event from before its inbox's horizon.
var rejectedAge = regexp.MustCompile(`older than the inbox's horizon: .*? is (\w+) old`)

// missingOriginTime returns the header that such a consumer did not write, without which the event would look new.
func missingOriginTime(letter *kgo.Record) []kgo.RecordHeader {
	h := headers(letter)
	match := rejectedAge.FindStringSubmatch(h[consumer.HeaderReason])
	if match == nil || h[copytopic.HeaderTime] != "" {
		return nil
	}
	age, _ := time.ParseDuration(match[1])
	at := letter.Timestamp.Add(-age - time.Minute) // The age was rounded to a minute.
	return []kgo.RecordHeader{{Key: copytopic.HeaderTime, Value: []byte(at.UTC().Format(time.RFC3339))}}
}

// produced returns the original record's timestamp in Unix milliseconds, or 0.
func produced(letter *kgo.Record) int64 {
	for _, h := range letter.Headers {
		if h.Key == copytopic.HeaderTime {
			return max(0, moment(string(h.Value)).UnixMilli())
		}
	}
	return 0
}
