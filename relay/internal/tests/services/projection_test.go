package services

import (
	"fmt"
	"math/rand/v2"
	"syscall"

	"github.com/stretchr/testify/require"
)

const failingKeys = 50

// source is a table of items that changes at random, and writes an event for each change.
type source struct {
	*world
	items  map[string]int
	random *rand.Rand
	keys   []string
}

// change creates, updates or deletes an item. Some of the events fail, permanently or not, until the world is healed.
func (s *source) change(key string, mayFail bool) event {
	kind := "ItemUpdated"
	if _, exists := s.items[secret+key]; !exists {
		kind = "ItemCreated"
	} else if s.random.IntN(3) == 0 {
		kind = "ItemDeleted"
	}
	e := s.event(kind, key)
	if s.items[secret+key] = e.amount; kind == "ItemDeleted" {
		delete(s.items, secret+key)
	}
	if fault := map[int]string{0: "permanent", 1: "error"}[s.random.IntN(60)]; fault != "" && mayFail {
		s.failing(fault, e)
	}
	s.expect(e)
	return e
}

func (s *source) traffic() {
	var events []event
	for range 10 {
		events = append(events, s.change(s.keys[s.random.IntN(len(s.keys))], true))
	}
	s.write(events...)
}

// during keeps the traffic going until done returns true. It slows down, so that a busy machine can catch up.
func (s *source) during(what string, done func() bool) {
	s.t.Helper()
	round := 0
	s.await(what, func() bool {
		if round++; round < 30 || round%10 == 0 {
			s.traffic()
		}
		return done()
	})
}

func projection(w *world) { w.projectWith(w.language, w.language) }

// projectWith runs a member in each of the languages with default settings, and kills and replaces each in turn.
func (w *world) projectWith(languages ...string) {
	w.setUp()
	var members []*process
	for _, w.language = range languages {
		members = append(members, w.start(next))
	}
	s := &source{world: w, items: map[string]int{}, random: rand.New(rand.NewPCG(1, 2))}
	first := keysOn(0, failingKeys+11)
	for partition := 1; partition < partitions; partition++ {
		s.keys = append(s.keys, keysOn(partition, 10)...)
	}
	s.keys = append(s.keys, first[failingKeys+1:]...)
	// These keys fail from the beginning to the end, and each has a second event.
	for round := range 2 {
		for _, key := range first[:failingKeys] {
			e := s.change(key, false)
			if round == 0 {
				w.failing("error", e)
			}
			w.write(e)
		}
	}
	passes := func() {
		e := w.write(s.change(first[failingKeys], false))[0]
		s.during("an event to pass the failing keys", func() bool { return w.count(fmt.Sprint("ledger WHERE amount = ", e.amount)) > 0 })
	}

	for i, victim := range members {
		passes()
		s.during("parked keys", func() bool { return w.count("inbox_parked") > 10 })
		w.exec(fmt.Sprint("DELETE FROM faults WHERE amount > ", failingKeys))
		replay := w.run(w.postriderCommand("deadletters", "replay", "--group", w.name, "--all", "--yes"))
		replay.signaled = true
		s.during("the replay to begin", func() bool { return replay.Exited() || len(w.records(w.name+".replay")) > 0 })
		victim.end(syscall.SIGKILL)
		w.language = languages[i]
		w.launch(next)
		s.during("the replay to end", replay.Exited)
	}
	passes()
	require.Zero(w.t, w.count(fmt.Sprint("ledger WHERE amount <= ", 2*failingKeys)))

	w.heal()
	w.drain()
	w.replayAll()
	w.drain()
	w.requireLedger()
	require.Zero(w.t, w.count("inbox_parked"))
	require.NotContains(w.t, w.postrider("deadletters", "list", "--group", w.name), "Item")
	require.Equal(w.t, s.items, w.projected())
}

func (w *world) projected() map[string]int {
	rows, err := w.db.Query("SELECT name, amount FROM items")
	require.NoError(w.t, err)
	defer rows.Close()
	items := map[string]int{}
	for rows.Next() {
		var name string
		var amount int
		require.NoError(w.t, rows.Scan(&name, &amount))
		items[name] = amount
	}
	require.NoError(w.t, rows.Err())
	return items
}
