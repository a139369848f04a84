package services

import (
	"encoding/json"
	"fmt"
	"slices"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"
)

type blockedKey struct {
	Key   string `json:"message_key"`
	State string
	Lost  int
}

// release frees the selected keys. One can be free by now, or blocked again.
func (s *service) release(selects func(blockedKey) bool) {
	var blocked []blockedKey
	out, err := s.postriderCommand("inbox", "blocked", "--group", s.name, "-o", "json").Output()
	require.NoError(s.t, err)
	require.NoError(s.t, json.Unmarshal(out, &blocked))
	for _, k := range blocked {
		if k.State == "waiting" || !selects(k) {
			continue
		}
		require.True(s.t, s.restores > 0 || k.Lost == 0, "only a restore may lose a key")
		cmd := s.postriderCommand("inbox", "release", "--group", s.name, "--key", k.Key, "--reason", "test", "--yes")
		out, _ := cmd.CombinedOutput()
		s.t.Logf("%s: releasing %s: %s", s.role, k.Key, out)
		require.Contains(s.t, []int{0, 4, 5}, cmd.ProcessState.ExitCode())
		require.NotRegexp(s.t, `[1-9]\d* lost events? given up`, string(out), "the closed dead letters are still there")
	}
}

func (s *service) recoverLostKeys() { s.release(func(k blockedKey) bool { return k.Lost > 0 }) }

func (s *service) stopAndLeave() {
	s.stop()
	s.await("the group to be empty", func() bool { n, _ := s.members(); return n == 0 })
}

func (s *service) rewind() {
	s.stopAndLeave()
	s.postrider("inbox", "rewind", "--group", s.name, "--to", "oldest", "--yes")
}

func (c *chain) openGap() {
	c.server.setReadOnly(false)
	c.middle.stop()
	c.write(chainKeys)
	c.source.expire()
	c.expired, c.backfilledAt = true, -1
}

// closeGap runs a backfill to its end, because a failover in the middle of one is a stated limit. The keys that are parked stay so.
func (c *chain) closeGap() {
	s := c.middle
	if !c.expired || c.backfilledAt == s.restores {
		return
	}
	c.backfilledAt = s.restores
	s.thaw()
	for amount, fault := range s.faults {
		if fault != "permanent" { // It would be retried for longer than the test runs.
			delete(s.faults, amount)
		}
	}
	s.exec("DELETE FROM faults WHERE kind <> 'permanent'")
	s.skipUnreadReplays()
	command := s.backfill(c.source)
	s.await("the backfill", func() bool {
		s.supervise()
		return command.Exited()
	})
	c.t.Logf("backfill: %s", command.log())
	require.Contains(c.t, []int{0, 3}, command.Cmd.ProcessState.ExitCode())
}

// skipUnreadReplays follows "Limits" in docs/reference/backfill.md. After a restore they may wait for originals beyond the gap.
func (s *service) skipUnreadReplays() {
	unread := slices.DeleteFunc(s.records(s.name+".replay"), func(r *kgo.Record) bool { return s.committed(r) })
	if len(unread) == 0 || s.restores == 0 {
		return
	}
	s.stopAndLeave()
	for _, r := range unread {
		s.postrider("inbox", "skip", "--group", s.name, "--past", fmt.Sprintf("%s:%d:%d", r.Topic, r.Partition, r.Offset), "--yes")
	}
}
