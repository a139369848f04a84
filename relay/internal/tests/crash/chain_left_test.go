//go:build unix

package crash

import (
	"context"
	"encoding/json"
	"fmt"
	"os/exec"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/postrider/postrider/inbox/consumer"
	"github.com/postrider/postrider/relay/internal/tests/crashtest"
)

// patience is how long nothing may take effect before the rest is called missing.
const patience = 45 * time.Second

// applied waits until all that was committed has taken effect and the group has read everything, while a person replays
// what is dead. What is still missing when nothing moves any more is for the check to tell.
func (c *chain) applied(t testing.TB) {
	t.Helper()
	committed, before, since := len(c.ledger(t)), -1, time.Now()
	for time.Since(since) < patience {
		done := c.count(t, "SELECT COUNT(DISTINCT event_id) FROM effects")
		parked := c.count(t, "SELECT COUNT(*) FROM inbox_parked")
		if done == committed && parked == 0 && c.readAll(t) {
			return
		}
		if done != before {
			before, since = done, time.Now()
		}
		if parked > 0 {
			c.replay(t)
		}
		select {
		case <-time.After(time.Second):
		case <-t.Context().Done():
		}
	}
}

// replay is a person who replays all that is dead.
func (c *chain) replay(t testing.TB) {
	t.Helper()
	if out, err := c.deadLetters(time.Minute, "replay", "--all", "--yes"); err != nil {
		t.Logf("replay: %v\n%s", err, out)
	}
}

// deadLetters is a command about the group's letters, which is killed when it takes longer.
func (c *chain) deadLetters(limit time.Duration, verb string, args ...string) (string, error) {
	file, err := relayBinary()
	if err != nil {
		return "", err
	}
	ctx, cancel := context.WithTimeout(context.Background(), limit)
	defer cancel()
	cmd := exec.CommandContext(ctx, file, append([]string{"deadletters", verb, "--group", c.group}, args...)...)
	cmd.Env = append(slices.Clone(c.relays[0].env), "POSTRIDER_KAFKA_BOOTSTRAP_SERVERS="+c.topics.addr)
	out, err := cmd.Output()
	return string(out), err
}

// readAll says whether the group's offsets have reached the end.
func (c *chain) readAll(t testing.TB) bool {
	t.Helper()
	return !slices.ContainsFunc(c.readings(t), func(r crashtest.Reading) bool { return r.Committed <= r.Last })
}

// readings are how far the group is in all that it reads.
func (c *chain) readings(t testing.TB) (read []crashtest.Reading) {
	t.Helper()
	offsets, err := c.topics.admin.FetchOffsets(t.Context(), c.group)
	require.NoError(t, err)
	last := map[string]map[int32]int64{}
	for _, r := range append(c.topics.fetch(t, kgo.ReadCommitted()), c.own.fetch(t, kgo.ReadCommitted())...) {
		if last[r.Topic] == nil {
			last[r.Topic] = map[int32]int64{}
		}
		last[r.Topic][r.Partition] = max(r.Offset, last[r.Topic][r.Partition])
	}
	delete(last, c.group+".dead")
	for topic, partitions := range last {
		for partition, offset := range partitions {
			reading := crashtest.Reading{Topic: topic, Partition: partition, Committed: -1, Last: offset}
			if o, known := offsets.Lookup(topic, partition); known {
				reading.Committed = o.At
			}
			read = append(read, reading)
		}
	}
	return read
}

// left is what the consumers left behind.
func (c *chain) left(t testing.TB) (h crashtest.Chain, read []crashtest.Reading) {
	t.Helper()
	rows, err := c.effects.Query("SELECT event_id, k, version FROM effects ORDER BY n")
	require.NoError(t, err)
	defer rows.Close()
	for rows.Next() {
		var e crashtest.Effect
		require.NoError(t, rows.Scan(&e.EventID, &e.Key, &e.Version))
		h.Effects = append(h.Effects, e)
	}
	require.NoError(t, rows.Err())
	h.Produced, h.Consumed = c.db.balances(t), c.effects.balances(t)
	h.Letters, h.Open, h.Parked = c.letters(t), c.open(t), c.parked(t)
	return h, c.readings(t)
}

func (d *database) balances(t testing.TB) map[string]int64 {
	t.Helper()
	rows, err := d.Query("SELECT k, balance FROM balances")
	require.NoError(t, err)
	defer rows.Close()
	all := map[string]int64{}
	for rows.Next() {
		var key string
		var balance int64
		require.NoError(t, rows.Scan(&key, &balance))
		all[key] = balance
	}
	require.NoError(t, rows.Err())
	return all
}

func (c *chain) parked(t testing.TB) (ids []string) {
	t.Helper()
	rows, err := c.effects.Query("SELECT event_id FROM inbox_parked")
	require.NoError(t, err)
	defer rows.Close()
	for rows.Next() {
		ids = append(ids, "")
		require.NoError(t, rows.Scan(&ids[len(ids)-1]))
	}
	require.NoError(t, rows.Err())
	return ids
}

// letters are those that were ever written; people's notes in the same topic have no payload.
func (c *chain) letters(t testing.TB) (letters []crashtest.Letter) {
	t.Helper()
	for _, r := range c.own.fetch(t, kgo.ReadCommitted()) {
		if r.Topic != c.group+".dead" || r.Value == nil {
			continue
		}
		var m move
		require.NoError(t, json.Unmarshal(r.Value, &m))
		letters = append(letters, crashtest.Letter{
			EventID: recordOf(r).EventID, Key: m.Key, Version: m.Version, Meant: m.Mood != fair,
			Behind: headerOf(r, consumer.HeaderClass) == string(consumer.ClassBehind),
		})
	}
	return letters
}

func headerOf(r *kgo.Record, name string) string {
	for _, h := range r.Headers {
		if h.Key == name {
			return string(h.Value)
		}
	}
	return ""
}

// open are the letters that the command lists as such.
func (c *chain) open(t testing.TB) (ids []string) {
	t.Helper()
	out, err := c.deadLetters(time.Minute, "list", "-o", "json")
	require.NoError(t, err, out)
	var listed []struct {
		EventID string `json:"event_id"`
	}
	require.NoError(t, json.Unmarshal([]byte(out), &listed), out)
	for _, l := range listed {
		ids = append(ids, l.EventID)
	}
	return ids
}

func (c *chain) ledger(t testing.TB) []crashtest.Entry {
	t.Helper()
	ledger, _ := c.db.read(t)
	return ledger
}

// checkParts holds that no part told what was in an event or broke down.
func (c *chain) checkParts(t testing.TB) {
	t.Helper()
	checkLogs(t, c.producers)
	checkLogs(t, c.consumers)
}

// attempts are the producers' transactions as they saw them end.
func (c *chain) attempts() (attempts []crashtest.Attempt) {
	for _, p := range c.producers {
		for _, line := range p.lines(true) {
			if line["msg"] != transactionEnded {
				continue
			}
			outcome, _ := line[outcomeField].(float64)
			a := crashtest.Attempt{Outcome: crashtest.Outcome(outcome)}
			ids, _ := line[idsField].([]any)
			for _, id := range ids {
				a.EventIDs = append(a.EventIDs, fmt.Sprint(id))
			}
			attempts = append(attempts, a)
		}
	}
	return attempts
}
