package diagnosis

import (
	"errors"
	"fmt"
	"slices"
	"testing"
)

func TestSplit_DoesNotDependOnTheWording(t *testing.T) {
	for _, c := range []struct {
		err                 error
		message, cause, fix string
	}{
		{errors.New("no rows; try again"), "no rows; try again", "no rows; try again", ""},
		{New("a; b", "c; d"), "a; b; c; d", "a; b", "c; d"},
		{fmt.Errorf("open: %w", New("a", "b")), "open: a; b", "open: a", "b"},
		{&Diagnosis{Cause: "a"}, "a", "a", ""},
		{&Diagnosis{Cause: "a", Lead: ": ", Steps: []string{"GRANT b", "c"}}, "a: GRANT b; -- c", "a", "GRANT b\nc"},
	} {
		if cause, fix := Split(c.err); c.err.Error() != c.message || cause != c.cause || fix != c.fix {
			t.Errorf("%q splits into %q and %q; want %q into %q and %q", c.err, cause, fix, c.message, c.cause, c.fix)
		}
	}
}

func TestList_LogsBySeverity(t *testing.T) {
	var l List
	l.Add(&Diagnosis{Severity: Fault, Cause: "fault"}, &Diagnosis{Severity: Slow, Cause: "slow"})
	l.Note("fact")
	l.Warn("risk")
	if !slices.Equal(l.Notices(), []string{"slow", "fact"}) || !slices.Equal(l.Warnings(), []string{"fault", "risk"}) {
		t.Errorf("notices are %q, and warnings are %q", l.Notices(), l.Warnings())
	}
}
