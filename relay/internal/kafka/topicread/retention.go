package topicread

import (
	"math"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
)

// TimestampRetention returns how long a topic keeps a record after the timestamp that its producer gave it, or 0 if
// that timestamp does not decide.
func TimestampRetention(configs []kadm.Config) time.Duration {
	if slices.ContainsFunc(configs, func(c kadm.Config) bool {
		return c.Key == "message.timestamp.type" && c.MaybeValue() == "LogAppendTime"
	}) {
		return 0
	}
	return Retention(configs)
}

// Retention returns how long a topic keeps a record after the timestamp that readers see, or 0 if it has no time limit.
func Retention(configs []kadm.Config) time.Duration {
	values := map[string]string{}
	for i := range configs {
		values[configs[i].Key] = configs[i].MaybeValue()
	}
	millis, _ := strconv.ParseInt(values["retention.ms"], 10, 64)
	forever := millis < 0 || millis > math.MaxInt64/int64(time.Millisecond)
	if forever || !strings.Contains(values["cleanup.policy"], "delete") {
		return 0
	}
	return time.Duration(millis) * time.Millisecond
}

// ExpiresEarly reports whether a record that is sent at this age has already used most of its TimestampRetention.
func ExpiresEarly(age, retention time.Duration) bool { return retention > 0 && age > retention/2 }
