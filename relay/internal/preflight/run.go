package preflight

import "context"

// Check is one step of opening a store.
type Check struct {
	ID           string
	Run          func() error
	Prerequisite bool // the later checks cannot run if it fails
	RelayOnly    bool // the table can still be inspected if it fails
}

type reportKey struct{}

// WithReport makes Run record failures in r and continue. A store opened with this context must not relay.
func WithReport(ctx context.Context, r *Report) context.Context {
	return context.WithValue(ctx, reportKey{}, r)
}

// Reporting reports whether ctx came from WithReport. Nothing may be modified then.
func Reporting(ctx context.Context) bool { return ctx.Value(reportKey{}) != nil }

// Run stops at the first failure. Under WithReport it runs every check that it can, and returns a failure only if
// the table cannot be inspected.
func Run(ctx context.Context, checks []Check) (failure error) {
	r, _ := ctx.Value(reportKey{}).(*Report)
	for i, c := range checks {
		err := c.Run()
		if err == nil {
			continue
		}
		if r == nil {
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
