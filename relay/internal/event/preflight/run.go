package preflight

import (
	"context"

	"github.com/postrider/postrider/internal/base/diagnosis"
)

// Check is one step of opening a store.
type Check struct {
	ID        string
	Run       func() error
	RelayOnly bool // the table can still be inspected if it fails
}

type reportKey struct{}

// WithReport makes Run record failures in r and continue. A store opened with this context must not relay.
// The report belongs to that one call, so it is no option of the store, which outlives it.
func WithReport(ctx context.Context, r *Report) context.Context {
	return context.WithValue(ctx, reportKey{}, r)
}

// Reporting reports whether ctx came from WithReport. Nothing may be modified then.
func Reporting(ctx context.Context) bool { return ctx.Value(reportKey{}) != nil }

// Run returns the first failure. Under WithReport it runs every check, and returns a failure only if the table cannot
// be inspected.
func Run(ctx context.Context, checks []Check) (failure error) {
	r, _ := ctx.Value(reportKey{}).(*Report)
	for _, c := range checks {
		err := c.Run()
		if err == nil {
			continue
		}
		if r == nil {
			return err
		}
		if r.Record(c.ID, err); failure == nil && !c.RelayOnly {
			failure = err
		}
	}
	return failure
}

// Join merges setup errors into one, of the first one's kind. Any other error takes precedence, since it may pass.
func Join(problems ...error) error {
	var joined *diagnosis.Diagnosis
	for _, err := range problems {
		switch next := diagnosis.As(err); {
		case err == nil:
		case next == nil:
			return err
		case joined == nil:
			joined = new(*next)
		default:
			if joined.Reason += "; "; next.Thing != joined.Thing {
				joined.Reason += next.Thing + ": "
			}
			joined.Reason, joined.Fix = joined.Reason+next.Reason, joined.Fix.Say("\n").Then(next.Fix)
		}
	}
	if joined == nil {
		return nil
	}
	return joined
}
