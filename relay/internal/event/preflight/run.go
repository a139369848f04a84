package preflight

import "github.com/postrider/postrider/internal/base/diagnosis"

// Check is one step of opening a store.
type Check struct {
	ID        string
	Run       func() error
	RelayOnly bool // the table can still be inspected if it fails
}

// Run returns the first failure. With a report it records every failure there, and returns one only if the table cannot
// be inspected.
func Run(r *Report, checks []Check) (failure error) {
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
