package consumer

import (
	"context"
	"log/slog"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/postrider/postrider/internal/backlog"
	"github.com/postrider/postrider/internal/kafka"
)

// slowLog is a logger's end that takes a second for each line, and counts those that are written.
type slowLog struct {
	slog.Handler
	lines *int
}

func (l slowLog) Enabled(context.Context, slog.Level) bool { return true }
func (l slowLog) WithAttrs([]slog.Attr) slog.Handler       { return l }

func (l slowLog) Handle(context.Context, slog.Record) error {
	time.Sleep(time.Second)
	*l.lines++
	return nil
}

// The word about a slow handler is written before the handler's end is told, or not at all.
func TestGuard_NoLineAfterTheEnd(t *testing.T) {
	for took, want := range map[time.Duration]int{time.Minute - 1: 0, time.Minute + 1: 1} {
		synctest.Test(t, func(t *testing.T) {
			lines := 0
			c := &applier{Options: &Options{SlowHandler: time.Minute, Logger: slog.New(slowLog{lines: &lines})}}
			d := &delivery{from: &kafka.Partition{}, queued: &backlog.Delivery{Record: &kgo.Record{}}}
			if err := c.guard(t.Context(), d, func(context.Context) error { time.Sleep(took); return nil }); err != nil {
				t.Fatal(err)
			}
			atEnd := lines
			time.Sleep(time.Hour)
			if atEnd != want || lines != want {
				t.Errorf("a handler of %s: %d lines at its end, %d in all, want %d", took, atEnd, lines, want)
			}
		})
	}
}
