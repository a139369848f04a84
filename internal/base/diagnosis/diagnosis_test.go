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
		{&Diagnosis{Reason: "a"}, "a", "a", ""},
		{&Diagnosis{Reason: "a", Lead: ": ", Fix: SQL("GRANT b").Say("\nc")}, "a: GRANT b; -- c", "a", "GRANT b\nc"},
	} {
		if cause, fix := Split(c.err); c.err.Error() != c.message || cause != c.cause || fix.String() != c.fix {
			t.Errorf("%q splits into %q and %q; want %q into %q and %q", c.err, cause, fix, c.message, c.cause, c.fix)
		}
	}
}

func TestList_LogsBySeverity(t *testing.T) {
	var l List
	l.Add(&Diagnosis{Severity: Fault, Reason: "fault"}, &Diagnosis{Severity: Slow, Reason: "slow"})
	l.Note("fact")
	l.Warn("risk")
	if !slices.Equal(Strings(l.Notices()), []string{"slow", "fact"}) || !slices.Equal(Strings(l.Warnings()), []string{"fault", "risk"}) {
		t.Errorf("notices are %q, and warnings are %q", l.Notices(), l.Warnings())
	}
}

func TestMessage_KeepsTheStepsOfWrappedDiagnoses(t *testing.T) {
	denied := Permission.New("table t", "is denied").SQL("GRANT a;").Say("\nthen run ").Run("postrider run")
	got := Message(errors.Join(errors.New("postrider run"), fmt.Errorf("open: %w", denied)))
	want := Say("postrider run\nopen: table t: is denied; ").SQL("GRANT a;").Say(" then run ").Run("postrider run")
	if !slices.Equal(got, want) {
		t.Errorf("got %#v, want %#v", got, want)
	}
}

func TestOpaque_KeepsOnlyTheSteps(t *testing.T) {
	denied := Permission.New("topic t", "is denied").Say("run ").Run("postrider doctor")
	err := fmt.Errorf("ask Kafka: %w", Opaque(denied))
	if want := Say("ask Kafka: topic t: is denied; run ").Run("postrider doctor"); As(err) != nil || !slices.Equal(Message(err), want) {
		t.Errorf("got %#v and the diagnosis %v", Message(err), As(err))
	}
}

func TestAs_PassesOverALibrarysError(t *testing.T) {
	inner := Conflict.New("table t", "is locked")
	if As(New("a", "b")) != nil || As(&Diagnosis{Reason: "a", Err: inner}) != inner {
		t.Error("only a diagnosis with a kind or a thing counts")
	}
}

func TestText_IsNotChangedByWhatIsAppended(t *testing.T) {
	shared := Say("a").Run("b").Say("c")
	if one, two := shared.Say("1"), shared.Say("2"); shared.String()+one.String()+two.String() != "abcabc1abc2" || Say("").SQL("") != nil {
		t.Errorf("got %q, %q and %q", shared, one, two)
	}
}
