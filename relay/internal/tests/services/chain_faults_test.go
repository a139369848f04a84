package services

import (
	"slices"
	"syscall"
	"time"

	"github.com/stretchr/testify/require"
)

// drawFault makes the same draws whatever state the services are in, so that a seed repeats its steps.
func (c *chain) drawFault() {
	s := c.services()[c.random.IntN(3)/2] // The middle one has more at stake.
	pick := c.random.IntN(1 << 20)
	faults := []struct {
		weight int
		name   string
		run    func()
	}{
		{4, "fail for good", func() { c.fail(s, "permanent") }},
		{2, "ask for a retry", func() { c.fail(s, "later") }},
		{1, "fail with an error", func() { c.fail(s, "error") }},
		{1, "fix the handler", func() { c.server.whileWritable(s.fix) }},
		{2, "fix and replay", func() { c.repair(s) }},
		{2, "park a key, back up, and repair it", func() {
			c.fail(s, "permanent")
			c.catchUp()
			c.server.snapshot()
			s.dump()
			c.repair(s)
			c.catchUp()
		}},
		{4, "let the services catch up", c.catchUp},
		{2, "replay", func() { s.deadLetterCommand("replay", "--all", "--yes") }},
		{2, "discard", func() { s.discard(pick) }},
		{1, "fix and release", func() { c.server.whileWritable(func() { s.fix(); s.release(func(blockedKey) bool { return true }) }) }},
		{1, "rewind", func() { c.server.whileWritable(s.rewind) }},
		{1, "let Kafka delete unread records", c.openGap},
		{1, "dump", s.dump},
		{2, "take a snapshot", c.server.snapshot},
		{2, "load the dump", func() { c.loadDump(s) }},
		{2, "crash and start the snapshot", func() { c.failOver(false, pick%2 == 0) }},
		{2, "switch to the snapshot", func() { c.failOver(true, pick%2 == 0) }},
		{2, "begin or end a read-only period", func() { c.server.setReadOnly(!c.server.readOnly) }},
		{1, "kill a replica", func() { s.replicas[pick%len(s.replicas)].Kill() }},
		{1, "kill the relay", func() { c.relay.Kill() }},
		{2, "freeze or thaw a replica", func() { s.freezeOrThaw(pick) }},
	}
	var draws []int
	for i, f := range faults {
		for range f.weight {
			draws = append(draws, i)
		}
	}
	f := faults[draws[c.random.IntN(len(draws))]]
	c.t.Logf("after event %d, %s: %s", len(c.events), s.role, f.name)
	f.run()
}

// fail writes an event that one service cannot apply until it is healed.
func (c *chain) fail(s *service, fault string) {
	e := c.draft()
	c.server.whileWritable(func() { s.faults[e.amount] = fault; s.failing(fault, e) })
	c.events = append(c.events, c.source.write(e)...)
}

func (c *chain) repair(s *service) {
	c.server.whileWritable(s.fix)
	s.deadLetterCommand("replay", "--all", "--yes")
}

// catchUp waits for an event that never fails to pass both services. A frozen replica or a killed relay can prevent that.
func (c *chain) catchUp() {
	e := c.source.write(c.source.event("ItemOrdered", "probe"))[0]
	c.events = append(c.events, e)
	limit := time.Now().Add(15 * time.Second)
	c.await("the services to catch up", func() bool {
		return c.server.readOnly || time.Now().After(limit) || !slices.Contains(c.missing(c.last), e.amount)
	})
}

// failOver loses all since the snapshot, while everything keeps running.
func (c *chain) failOver(planned, otherServer bool) {
	c.server.replace(planned, otherServer)
	for _, s := range c.services() {
		s.restored()
	}
}

// loadDump follows "Restoring a backup" in docs/operate/moves.md.
func (c *chain) loadDump(s *service) {
	c.server.setReadOnly(false)
	if s == c.middle && !c.relay.Exited() {
		require.NoError(c.t, c.relay.Signal(syscall.SIGTERM))
		_, ended := c.relay.Wait(waitLimit)
		require.True(c.t, ended, "the relay has not stopped")
	}
	s.stop()
	s.loadDump()
	s.restored()
	c.supervise()
}
