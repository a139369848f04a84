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

	"github.com/postrider/postrider/internal/base/diagnosis"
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
			return answer{}, diagnosis.Unreachable.New("database.url",
				fmt.Sprintf("both %s and %s are writable, so the primary is unknown", best.host, a.host)).
				Say("make every other host read-only; on MySQL or MariaDB: ").SQL("SET GLOBAL read_only = ON").Say("\nor list only the primary")
		}
	}
	if best != nil && !best.Writable && slices.ContainsFunc(failures, refused) { // that host may be the primary
		failures = append(failures, diagnosis.Unreachable.New("server "+best.host, "is read-only"))
		best = nil
	}
	if best == nil {
		return answer{}, Combine(failures)
	}
	return *best, nil
}

// refused reports whether a host has answered with a problem that waiting will not cure.
func refused(err error) bool {
	setup := diagnosis.As(err)
	return setup != nil && setup.Kind != diagnosis.Unreachable
}

// Combine reports why each host failed. Its kind is that of the first failure which waiting will not cure, if any.
func Combine(failures []error) error {
	if len(failures) == 1 {
		return failures[0]
	}
	all := &diagnosis.Diagnosis{Kind: diagnosis.Unreachable, Thing: "database.url", Err: errors.Join(failures...)}
	var reasons []string
	var fixes []diagnosis.Text
	for _, err := range failures {
		one := cmp.Or(diagnosis.As(err), diagnosis.Unreachable.New("a host", err.Error()))
		if reason := one.Thing + ": " + one.Reason; !slices.Contains(reasons, reason) {
			reasons = append(reasons, reason)
		}
		if one.Kind != diagnosis.Unreachable && all.Kind == diagnosis.Unreachable {
			all.Kind, fixes = one.Kind, nil
		}
		if one.Kind == all.Kind && one.Fix != nil && !slices.Contains(diagnosis.Strings(fixes), one.Fix.String()) {
			fixes = append(fixes, one.Fix)
		}
	}
	all.Reason, all.Fix = "no host is usable; "+strings.Join(reasons, "; "), diagnosis.Join(fixes, "\n")
	return all
}
