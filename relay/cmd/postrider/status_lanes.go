package main

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/postrider/postrider/relay/internal/ops"
)

// owners names who has which lane, for people: the relay, or its run where several relays have one name, as those of one
// machine have unless told otherwise.
func owners(lanes []ops.Lane) []string {
	runs := map[string]string{}
	shared := map[string]bool{}
	for i := range lanes {
		l := &lanes[i]
		if run, known := runs[l.Relay]; known && run != l.Run {
			shared[l.Relay] = true
		}
		runs[l.Relay] = l.Run
	}
	names := make([]string, len(lanes))
	for i := range lanes {
		switch l := &lanes[i]; {
		case l.Relay == "":
			names[i] = "unassigned"
		case shared[l.Relay]:
			names[i] = l.Run
		default:
			names[i] = l.Relay
		}
	}
	return names
}

// shares says how many relays there are, and how many lanes each has.
func shares(lanes []ops.Lane) (relays int, line string) {
	counts := map[string]int{}
	for _, name := range owners(lanes) {
		counts[name]++
	}
	free := counts["unassigned"]
	delete(counts, "unassigned")
	var parts []string
	for _, name := range slices.Sorted(maps.Keys(counts)) {
		part := fmt.Sprintf("%s %d", name, counts[name])
		if len(parts) == 0 {
			part = fmt.Sprintf("%s %s", name, number(counts[name], "lane"))
		}
		parts = append(parts, part)
	}
	if free > 0 {
		parts = append(parts, number(free, "lane")+" unassigned")
	}
	var standbys []string
	for _, s := range ops.Standbys(lanes) {
		standbys = append(standbys, s.Relay)
	}
	if line = strings.Join(parts, ", "); len(standbys) > 0 {
		line += "; on standby: " + strings.Join(standbys, ", ")
	}
	return len(counts) + len(standbys), line
}

func number(n int, of string) string {
	if n == 1 {
		return "1 " + of
	}
	return fmt.Sprintf("%d %ss", n, of)
}

// unmarked tells of transactions that are sent and not marked in the table, once that is more than what is always under way.
func unmarked(l *ops.Lane, now time.Time) string {
	const (
		usual = 10
		soon  = 15 * time.Second // positions are noted every few seconds
	)
	var since time.Duration
	if l.ProgressAt != nil {
		since = now.Sub(*l.ProgressAt)
	}
	what := "about " + number(int(l.Unmarked), "transaction")
	switch {
	case l.UnmarkedEvents > 0:
		return fmt.Sprintf("%s cannot be marked (oldest: row %s)", number(l.UnmarkedEvents, "published event"), l.UnmarkedRow)
	case l.Unmarked == 0:
		return ""
	case l.Relay == "":
		return what + " for the next owner to mark as sent"
	case l.Unmarked > usual, since > soon:
		return what + " published but not marked as sent (check that the database accepts writes)"
	}
	return ""
}

// laneLine says how a lane fares, for people.
func laneLine(l *ops.Lane, now time.Time) string {
	var parts []string
	if l.Host != "" {
		parts = append(parts, "at "+l.Host)
	}
	if l.Flow != nil {
		parts = append(parts, fmt.Sprint("flow ", *l.Flow))
	}
	if l.Waiting != nil && l.Waiting.Value == 0 && l.Waiting.Exact {
		parts = append(parts, "no backlog") // so that an old progress alarms nobody
	} else if l.Waiting != nil {
		waiting := ops.CountText(*l.Waiting) + " waiting"
		if l.OldestWaitingAge > 0 {
			waiting += " (oldest " + age(time.Duration(l.OldestWaitingAge*float64(time.Second))) + ")"
		}
		parts = append(parts, waiting)
	}
	if text := unmarked(l, now); text != "" {
		parts = append(parts, text)
	}
	if l.ProgressAt != nil {
		parts = append(parts, "last progress "+age(max(now.Sub(*l.ProgressAt), 100*time.Millisecond))+" ago")
	}
	if l.Relay == "" && l.Last != "" {
		parts = append(parts, "last owner "+l.Last)
	}
	return strings.Join(parts, ", ")
}
