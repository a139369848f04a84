package keyqueue

import (
	"strconv"
	"testing"
)

// TestParkedKeys_AreBounded: above the bound no key is kept in memory, and the table is asked about each.
func TestParkedKeys_AreBounded(t *testing.T) {
	t.Parallel()
	p := &ParkedKeys{}
	for n := range MaxParkedKeys {
		p.Set(strconv.Itoa(n), true)
	}
	if !p.MayHave("0") || p.MayHave("another") {
		t.Error("the keys are not known")
	}
	for n := range 10 {
		p.Set("more "+strconv.Itoa(n), true)
	}
	if len(p.keys) > 0 || !p.MayHave("0") || !p.MayHave("another") {
		t.Errorf("%d keys are kept", len(p.keys))
	}
}
