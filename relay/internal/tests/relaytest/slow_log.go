package relaytest

import (
	"context"
	"log/slog"
	"slices"
	"sync"
	"time"
)

// SlowLog is a slog.Handler that takes a second for each line, for tests in virtual time: they see whether anything is still
// written when a function has returned. It keeps the messages alone.
type SlowLog struct {
	mu    sync.Mutex
	lines []string
}

// Enabled implements slog.Handler.
func (l *SlowLog) Enabled(context.Context, slog.Level) bool { return true }

// WithAttrs implements slog.Handler.
func (l *SlowLog) WithAttrs([]slog.Attr) slog.Handler { return l }

// WithGroup implements slog.Handler.
func (l *SlowLog) WithGroup(string) slog.Handler { return l }

// Handle implements slog.Handler.
func (l *SlowLog) Handle(_ context.Context, r slog.Record) error {
	time.Sleep(time.Second)
	l.mu.Lock()
	defer l.mu.Unlock()
	l.lines = append(l.lines, r.Message)
	return nil
}

// Lines are the messages whose lines are written.
func (l *SlowLog) Lines() []string {
	l.mu.Lock()
	defer l.mu.Unlock()
	return slices.Clone(l.lines)
}
