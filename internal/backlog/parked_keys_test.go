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
	if _ = p.Load(reading(keys[1:]...)); !p.MayHave("1", time.Time{}) || p.MayHave("another", time.Time{}) {
		t.Error("the keys are not known")
	}
	if _ = p.Load(reading(keys...)); len(p.keys) > 0 || !p.MayHave("0", time.Time{}) || !p.MayHave("another", time.Time{}) {
		t.Errorf("%d keys are kept", len(p.keys))
	}
}

func TestParkedKeys_MustBeNewerThanABackfilledRecord(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := &ParkedKeys{}
		_ = p.Load(reading())
		time.Sleep(time.Millisecond)
		fetched := time.Now()
		if !p.MayHave("any", fetched) || p.MayHave("any", time.Time{}) {
			t.Error("an earlier load must count only for other records")
		}
		if _ = p.Refresh(fetched, reading("parked")); !p.MayHave("parked", fetched) || p.MayHave("any", fetched) {
			t.Errorf("got %v", p.keys)
		}
	})
}

func TestParkedKeys_AreReloadedWhenStaleAndKeepWhatWasAddedMeanwhile(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := &ParkedKeys{}
		_ = p.Refresh(time.Time{}, reading("freed"))
		time.Sleep(ParkedKeysLast)
		if _ = p.Refresh(time.Time{}, reading("moved")); p.MayHave("moved", time.Time{}) {
			t.Error("fresh keys were reloaded")
		}
		if time.Sleep(time.Millisecond); !p.MayHave("any", time.Time{}) {
			t.Error("stale keys were trusted")
		}
		_ = p.Refresh(time.Time{}, func() ([]string, error) {
			p.Add("added")
			return []string{"moved"}, nil
		})
		if !p.MayHave("added", time.Time{}) || !p.MayHave("moved", time.Time{}) || p.MayHave("freed", time.Time{}) || p.MayHave("any", time.Time{}) {
			t.Errorf("got %v", p.keys)
		}
	})
}
