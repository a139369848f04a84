package kafka

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

// A caller may bound Run by a deadline. The client reports the end of a poll as if reading had failed.
func TestConsumer_StopIsNoErrorOfReading(t *testing.T) {
	t.Parallel()
	for _, ended := range []error{context.Canceled, context.DeadlineExceeded} {
		var log bytes.Buffer
		c := newQuiet(Config{Group: "points", Log: slog.New(slog.NewTextHandler(&log, nil))})
		c.distribute(kgo.NewErrFetch(ended), ended)
		if log.Len() > 0 {
			t.Errorf("%v: logged %s", ended, log.String())
		}
		c.distribute(kgo.NewErrFetch(errors.New("broker fell over")), ended)
		if !strings.Contains(log.String(), "broker fell over") {
			t.Errorf("%v: an error beside it was swallowed", ended)
		}
	}
}

// Nothing tells the end of an error of reading where nothing is left to read, or that is no partition's.
func TestConsumer_ErrorsOfReadingFade(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := newQuiet(Config{})
		c.distribute(kgo.NewErrFetch(errors.New("broker fell over")), nil)
		time.Sleep(2 * metadataAge)
		if err := c.Health.Err(); !strings.Contains(fmt.Sprint(err), "broker fell over") {
			t.Errorf("not reported: %v", err)
		}
		time.Sleep(time.Second)
		if err := c.Health.Err(); err != nil {
			t.Errorf("still reported: %v", err)
		}
	})
}
