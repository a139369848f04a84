package backlog

import (
	"strconv"
	"testing"
	"testing/synctest"
	"time"
)

func reading(keys ...string) func() ([]string, error) {
	return func() ([]string, error) { return keys, nil }
}

func TestParkedKeys_AreBounded(t *testing.T) {
	t.Parallel()
	var keys []string
	for n := range MaxParkedKeys + 1 {
		keys = append(keys, strconv.Itoa(n))
	}
	p := &ParkedKeys{}
	if _ = p.Load(reading(keys[1:]...)); !p.MayHave("1") || p.MayHave("another") {
		t.Error("the keys are not known")
	}
	if _ = p.Load(reading(keys...)); len(p.keys) > 0 || !p.MayHave("0") || !p.MayHave("another") {
		t.Errorf("%d keys are kept", len(p.keys))
	}
}

func TestParkedKeys_AreReloadedWhenStaleAndKeepWhatWasAddedMeanwhile(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := &ParkedKeys{}
		_ = p.Refresh(reading("freed"))
		time.Sleep(ParkedKeysLast)
		if _ = p.Refresh(reading("moved")); p.MayHave("moved") {
			t.Error("fresh keys were reloaded")
		}
		if time.Sleep(time.Millisecond); !p.MayHave("any") {
			t.Error("stale keys were trusted")
		}
		_ = p.Refresh(func() ([]string, error) {
			p.Add("added")
			return []string{"moved"}, nil
		})
		if !p.MayHave("added") || !p.MayHave("moved") || p.MayHave("freed") || p.MayHave("any") {
			t.Errorf("got %v", p.keys)
		}
	})
}
