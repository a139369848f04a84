package preflight

import (
	"context"

	"github.com/postrider/postrider/relay"
)

// Check is one step of opening a store.
type Check struct {
	ID           string
	Run          func() error
	Prerequisite bool // the later checks cannot run if it fails
	Mapping      bool // its failure is reported together with those of the other mapping checks
	Partial      bool // it works even if some mapped columns are missing
	RelayOnly    bool // the table can still be inspected if it fails
}

type reportKey struct{}

// WithReport makes Run record failures in r and continue. A store opened with this context must not relay.
func WithReport(ctx context.Context, r *Report) context.Context {
	return context.WithValue(ctx, reportKey{}, r)
}

// Reporting reports whether ctx came from WithReport. Nothing may be modified then.
func Reporting(ctx context.Context) bool { return ctx.Value(reportKey{}) != nil }

// Run returns the first failure, joined with the other mapping problems if it is one itself.
// Under WithReport it runs every check that it can, and returns a failure only if
// the table cannot be inspected.
func Run(ctx context.Context, checks []Check) (failure error) {
	r, _ := ctx.Value(reportKey{}).(*Report)
	for i, c := range checks {
		err := c.Run()
		if err == nil {
			continue
		}
		if r == nil {
			for _, later := range checks[i+1:] {
				if isUsage(err) && c.Mapping && later.Mapping && (later.Partial || !c.Prerequisite) {
					if next := later.Run(); isUsage(next) {
						err = Join(err, next)
					}
				}
			}
			return err
		}
		r.Record(c.ID, err)
		if c.Prerequisite {
			for _, later := range checks[i+1:] {
				r.Skip("fix "+c.ID+" first", later.ID)
			}
			return err
		}
		if failure == nil && !c.RelayOnly {
			failure = err
		}
	}
	return failure
}

func isUsage(err error) bool {
	setup := relay.AsSetup(err)
	return setup != nil && setup.Kind == relay.SetupUsage
}

// Join merges setup errors into one, of the first one's kind. Any other error takes precedence, since it may pass.
func Join(problems ...error) error {
	var joined *relay.SetupError
	for _, err := range problems {
		switch next := relay.AsSetup(err); {
		case err == nil:
		case next == nil:
			return err
		case joined == nil:
			joined = new(*next)
		default:
			if joined.Reason += "; "; next.Thing != joined.Thing {
				joined.Reason += next.Thing + ": "
			}
			joined.Reason, joined.Fix = joined.Reason+next.Reason, joined.Fix+"\n"+next.Fix
		}
	}
	if joined == nil {
		return nil
	}
	return joined
}
