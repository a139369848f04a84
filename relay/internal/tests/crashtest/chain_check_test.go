package crashtest

import (
	"slices"
	"testing"

	"github.com/stretchr/testify/require"
)

// goodChain is a run as it should be: two keys, five events, one of them poison that was replayed with what stood
// behind it.
func goodChain() Chain {
	c := Chain{
		Produced: map[string]int64{"a": 5, "b": -5}, Consumed: map[string]int64{"a": 5, "b": -5},
		Letters: []Letter{{EventID: "b1", Key: "b", Version: 1, Meant: true}, {EventID: "b2", Key: "b", Version: 2, Behind: true}},
		Read:    []Reading{{Topic: "t", Partition: 0, Committed: 3, Last: 2}},
	}
	for i, id := range []string{"a1", "a2", "a3", "b1", "b2"} {
		key, version := id[:1], int64(i%3)+1
		c.Ledger = append(c.Ledger, Entry{EventID: id, Key: key, Counter: version})
		c.Effects = append(c.Effects, Effect{EventID: id, Key: key, Version: version})
	}
	return c
}

func TestCheckChain_AGoodRunHasNoFindings(t *testing.T) {
	t.Parallel()
	require.Empty(t, CheckChain(goodChain()))
}

// TestCheckChain_SeesEachPlantedDefect plants one defect at a time in the good run.
func TestCheckChain_SeesEachPlantedDefect(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		plant func(c *Chain)
		want  string
	}{
		"an event without effect": {func(c *Chain) { c.Effects = c.Effects[1:] }, NoLoss},
		"an effect twice":         {func(c *Chain) { c.Effects = append(c.Effects, c.Effects[4]) }, OnceInEffect},
		"an effect that was rolled back": {func(c *Chain) {
			c.Effects = append(c.Effects, Effect{EventID: "x", Key: "a", Version: 4})
		}, NoPhantom},
		"another event's content": {func(c *Chain) { c.Effects[2].Key, c.Effects[2].Version = "c", 9 }, SameBytes},
		"a key out of order":      {func(c *Chain) { slices.Reverse(c.Effects[:2]) }, Ordered},
		"a balance that is off":   {func(c *Chain) { c.Consumed["a"] = 4 }, Balanced},
		"a balance that is gone":  {func(c *Chain) { delete(c.Consumed, "a") }, Balanced},
		"producers that lost an amount": {func(c *Chain) {
			c.Produced["a"], c.Consumed["a"] = 6, 6
		}, Balanced},
		"a letter of what was not to die": {func(c *Chain) {
			c.Letters = append(c.Letters, Letter{EventID: "a1", Key: "a", Version: 1})
		}, MeantDead},
		"a letter behind nothing": {func(c *Chain) {
			c.Letters = append(c.Letters, Letter{EventID: "a2", Key: "a", Version: 2, Behind: true})
		}, MeantDead},
		"an open letter":            {func(c *Chain) { c.Open = []string{"b2"} }, MeantDead},
		"a note that stays":         {func(c *Chain) { c.Parked = []string{"b2"} }, MeantDead},
		"an offset before a record": {func(c *Chain) { c.Read[0].Committed = 2 }, ReadToTheEnd},
		"no offset":                 {func(c *Chain) { c.Read[0].Committed = -1 }, ReadToTheEnd},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			run := goodChain()
			c.plant(&run)
			var promises []string
			for _, f := range CheckChain(run) {
				promises = append(promises, f.Promise)
			}
			require.Equal(t, []string{c.want}, promises)
		})
	}
}
