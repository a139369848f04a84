package dev

import (
	"context"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/postrider/postrider/relay/internal/event"
	"github.com/postrider/postrider/relay/internal/task"
)

const (
	// holdFor lets the supervisor notice a lost database, and replace the warnings about it with one line.
	holdFor = 3 * watchInterval
	// maxHeld bounds the memory if the terminal has stopped reading.
	maxHeld = 10_000
)

// plainLog prints the relay's log as lines like those of the feed.
type plainLog struct {
	mu    sync.Mutex
	held  []heldLine
	muted bool
}

type heldLine struct {
	at      time.Time
	text    string
	warning bool
}

func (l *plainLog) logger(level string) *slog.Logger {
	h := lineHandler{log: l}
	_ = h.level.UnmarshalText([]byte(level)) // The configuration was checked.
	return slog.New(h)
}

// mute drops the warnings that have not been printed yet, and further ones until it is called with false.
func (l *plainLog) mute(muted bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.muted = muted; muted {
		l.held = slices.DeleteFunc(l.held, func(line heldLine) bool { return line.warning })
	}
}

func (l *plainLog) add(line heldLine) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if len(l.held) < maxHeld && (!l.muted || !line.warning) {
		l.held = append(l.held, line)
	}
}

// take returns the lines that were logged by a given time.
func (l *plainLog) take(until time.Time) (lines []string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for ; len(l.held) > 0 && !l.held[0].at.After(until); l.held = l.held[1:] {
		lines = append(lines, l.held[0].at.Format(time.TimeOnly)+" "+l.held[0].text)
	}
	return lines
}

// run prints until ctx ends, and then prints what is left.
func (l *plainLog) run(ctx context.Context, show func(string)) {
	for running := true; running; {
		until := time.Now().Add(-holdFor)
		if running = task.Sleep(ctx, time.Second/printsPerSecond); !running {
			until = time.Now()
		}
		for _, line := range l.take(until) {
			show(line)
		}
	}
}

// lineHandler is the slog.Handler of a plainLog. The relay logs no groups.
type lineHandler struct {
	log   *plainLog
	level slog.Level
	attrs []slog.Attr
}

func (h lineHandler) Enabled(_ context.Context, level slog.Level) bool { return level >= h.level }

func (h lineHandler) WithGroup(string) slog.Handler { return h }

func (h lineHandler) WithAttrs(attrs []slog.Attr) slog.Handler {
	h.attrs = slices.Concat(h.attrs, attrs)
	return h
}

func (h lineHandler) Handle(_ context.Context, r slog.Record) error {
	text, fields := r.Message, []string{}
	for _, a := range slices.AppendSeq(slices.Clone(h.attrs), r.Attrs) {
		switch value := a.Value.String(); a.Key {
		case "relay", "sql_note": // There is only one relay, and these lines escape no quotes.
		case "error", "warning", "notice", "problem", "reason":
			if !strings.Contains(text, value) {
				text += ": " + value
			}
		case "hint", "advice", "fix", "command_note":
			if value != "" {
				text += "; " + value
			}
		case "class": // Only an event's failure has one. The feed shows those that cost an attempt.
			if r.Level == slog.LevelError || value == string(event.ClassRetriable) {
				return nil
			}
		default:
			fields = append(fields, a.Key+" "+value)
		}
	}
	if len(fields) > 0 {
		text += " (" + strings.Join(fields, ", ") + ")"
	}
	label := map[slog.Level]string{slog.LevelDebug: "debug     ", slog.LevelInfo: "info      ", slog.LevelWarn: "warning   ", slog.LevelError: "error     "}[r.Level]
	h.log.add(heldLine{at: r.Time, text: label + oneLine(text), warning: r.Level >= slog.LevelWarn})
	return nil
}

func oneLine(text string) string { return strings.ReplaceAll(text, "\n", "; ") }
