package primary

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/postrider/postrider/relay/internal/event"
)

// stragglerWait is how long a search waits for the other hosts once one has answered as writable.
const stragglerWait = 300 * time.Millisecond

type answer struct {
	Server
	host string
	err  error
}

// find asks the hosts at once, so that a silent one delays nothing.
func (c *Cluster) find(ctx context.Context, hosts []string, timeout time.Duration) (answer, error) {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	answers := make([]answer, len(hosts))
	var asking sync.WaitGroup
	for i, host := range hosts {
		asking.Go(func() {
			server, err := c.ask(ctx, host)
			if answers[i] = (answer{server, host, err}); err == nil && server.Writable && len(hosts) > 1 {
				time.AfterFunc(stragglerWait, cancel)
			}
		})
	}
	asking.Wait()
	return choose(answers)
}

// choose takes the writable server with the latest timeline. Without timelines, a second writable server may be a
// replica, on which marks would be lost.
func choose(answers []answer) (answer, error) {
	var best *answer
	var failures []error
	for i := range answers {
		switch a := &answers[i]; {
		case a.err != nil:
			failures = append(failures, a.err)
		case best == nil, a.Writable && (!best.Writable || a.Timeline > best.Timeline):
			best = a
		case a.Writable && a.Timeline == 0 && a.ID != best.ID:
			return answer{}, &event.SetupError{Kind: event.SetupUnreachable, Thing: "database.url",
				Reason: fmt.Sprintf("both %s and %s are writable, so the primary is unknown", best.host, a.host),
				Fix:    "make every other host read-only; on MySQL or MariaDB: SET GLOBAL read_only = ON\nor list only the primary"}
		}
	}
	if best != nil && !best.Writable && slices.ContainsFunc(failures, refused) { // that host may be the primary
		failures = append(failures, &event.SetupError{Kind: event.SetupUnreachable, Thing: "server " + best.host, Reason: "is read-only"})
		best = nil
	}
	if best == nil {
		return answer{}, Combine(failures)
	}
	return *best, nil
}

// refused reports whether a host has answered with a problem that waiting will not cure.
func refused(err error) bool {
	setup := event.AsSetup(err)
	return setup != nil && setup.Kind != event.SetupUnreachable
}

// Combine reports why each host failed. Its kind is that of the first failure which waiting will not cure, if any.
func Combine(failures []error) error {
	if len(failures) == 1 {
		return failures[0]
	}
	all := &event.SetupError{Kind: event.SetupUnreachable, Thing: "database.url", Err: errors.Join(failures...)}
	var reasons, fixes []string
	for _, err := range failures {
		one := cmp.Or(event.AsSetup(err), &event.SetupError{Kind: event.SetupUnreachable, Thing: "a host", Reason: err.Error()})
		if reason := one.Thing + ": " + one.Reason; !slices.Contains(reasons, reason) {
			reasons = append(reasons, reason)
		}
		if one.Kind != event.SetupUnreachable && all.Kind == event.SetupUnreachable {
			all.Kind, fixes = one.Kind, nil
		}
		if one.Kind == all.Kind && one.Fix != "" && !slices.Contains(fixes, one.Fix) {
			fixes = append(fixes, one.Fix)
		}
	}
	all.Reason, all.Fix = "no host is usable; "+strings.Join(reasons, "; "), strings.Join(fixes, "\n")
	return all
}
