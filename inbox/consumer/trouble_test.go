package consumer

import (
	"errors"
	"io"
	"log/slog"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/postrider/postrider/inbox"
)

// Events may be tried again hours later; a database that is back is not left waiting for that.
func TestRetry_LongWaitsAreTheEventsOwn(t *testing.T) {
	t.Parallel()
	c := New(Options{
		Group: "points", Retry: Retry{Initial: time.Hour, Max: time.Hour}, ID: inbox.IDSource{Missing: inbox.PassMissingID},
		Logger: slog.New(slog.NewTextHandler(io.Discard, nil)),
	})
	for cause, longest := range map[error]time.Duration{
		trouble("begin transaction", errors.New("connection refused")): longestPause,
		&classed{class: ClassPanic, err: errors.New("out of cheese")}:  time.Hour,
	} {
		p := newPartition(c, topicPartition{"orders", 0})
		it := newItem(&kgo.Record{Topic: "orders"})
		before := time.Now()
		c.conclude(p, c.read(p, it), false, cause, 0)
		if time.Until(it.due) > longest || it.due.Sub(before) < longest/2 {
			t.Errorf("%v: tried again in %s", cause, it.due.Sub(before))
		}
	}
}
