package dev

import (
	"fmt"
	"sync"
	"time"
)

const (
	// linesPerSecond is how many events of each outcome are listed before the rest are only counted.
	linesPerSecond  = 20
	printsPerSecond = 10
)

// feed turns events into lines. The relay never waits for it, even if the terminal has stopped reading.
type feed struct {
	mu                sync.Mutex
	lines             []string
	published, failed tally
}

// tally counts the events of the current second.
type tally struct {
	seen, unlisted int
	burst          bool // The last second had too many, so this one lists none.
}

func (f *feed) add(t *tally, line func() string) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if t.seen++; t.burst || t.seen > linesPerSecond {
		t.unlisted++
		return
	}
	f.lines = append(f.lines, line())
}

// say adds a line that is about no single event.
func (f *feed) say(line string) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.lines = append(f.lines, line)
}

// take returns the waiting lines. At the end of a second, those include its summary.
func (f *feed) take(endOfSecond bool) (lines []string) {
	f.mu.Lock()
	defer f.mu.Unlock()
	lines, f.lines = f.lines, nil
	summarize := func(t *tally, outcome string) {
		if t.unlisted > 0 {
			lines = append(lines, fmt.Sprintf("%-9s %d more", outcome, t.unlisted))
		}
		*t = tally{burst: t.seen > linesPerSecond}
	}
	if endOfSecond {
		summarize(&f.published, "published")
		summarize(&f.failed, "failed")
	}
	return lines
}

// run prints until stopped is closed, and then prints what is left.
func (f *feed) run(stopped <-chan struct{}, show func(string)) {
	for n, last := 1, false; !last; n++ {
		select {
		case <-time.After(time.Second / printsPerSecond):
		case <-stopped:
			last = true
		}
		for _, line := range f.take(last || n%printsPerSecond == 0) {
			show(time.Now().Format(time.TimeOnly) + " " + line)
		}
	}
}
