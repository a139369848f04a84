package main

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/postrider/postrider/relay/internal/tests/kafkatest"
)

// history is an outbox in the group's database, which has published to the topic refunds.
type history struct {
	*pointsGroup
	offsets int64

	mu       sync.Mutex
	received []*kgo.Record
}

func newHistory(t *testing.T) *history { return &history{pointsGroup: newPointsGroup(t)} }

func headerOf(r *kgo.Record, name string) string {
	if i := slices.IndexFunc(r.Headers, func(h kgo.RecordHeader) bool { return h.Key == name }); i >= 0 {
		return string(r.Headers[i].Value)
	}
	return ""
}

// produce takes an id whose first letter is its key. An empty one stands for a marker.
func (h *history) produce(id string, headers ...kgo.RecordHeader) (offset int64) {
	r := &kgo.Record{Topic: "refunds", Key: []byte(id[:min(1, len(id))]),
		Headers: append(headers, kgo.RecordHeader{Key: "event_id", Value: []byte(id)}, kgo.RecordHeader{Key: "event_type", Value: []byte("Refunded")})}
	require.NoError(h.t, h.client.ProduceSync(h.t.Context(), r).FirstErr())
	h.offsets = r.Offset + 1
	return r.Offset
}

func (h *history) publish(ids ...string) {
	for _, id := range ids {
		if offset := h.produce(id); id != "" {
			execute(h.t, h.db, fmt.Sprintf(`INSERT INTO outbox_events (event_id, aggregate_type, aggregate_id, event_type, payload, status, sent_at, kafka_topic, kafka_partition, kafka_offset)
				VALUES ('%s', 'Refund', '%s', 'Refunded', '{"card":"4111"}', 'SENT', '2025-01-01T00:00:00.000Z', 'refunds', 0, %d)`, id, id[:1], offset))
		}
	}
}

func (h *history) replay(ids ...string) {
	for _, id := range ids {
		offset := h.produce(id, kgo.RecordHeader{Key: "postrider_replay", Value: []byte("true")})
		execute(h.t, h.db, fmt.Sprintf(`UPDATE outbox_events SET headers = '{"postrider_replay":"true"}', kafka_offset = %d WHERE event_id = '%s'`, offset, id))
	}
}

func (h *history) expire() {
	var offsets kadm.Offsets
	offsets.AddOffset("refunds", 0, h.offsets, -1)
	_, err := h.admin.DeleteRecords(h.t.Context(), offsets)
	require.NoError(h.t, err)
}

func (h *history) setPosition(offset int64) {
	execute(h.t, h.db, fmt.Sprintf("REPLACE INTO inbox_watermarks (consumer_group, stream, record_key, version) VALUES ('points', 'position refunds', '%s:0', %d)", h.idOf("refunds"), offset))
}

func (h *history) position() (offset int64) {
	require.NoError(h.t, h.db.QueryRow("SELECT coalesce(max(version), -1) FROM inbox_watermarks WHERE stream = 'position refunds'").Scan(&offset))
	return offset
}

func (h *history) backfill(wantCode int, flags ...string) string {
	h.t.Helper()
	code, out, errOut := postrider(h.t, append([]string{"inbox", "backfill", "--inbox", "points=" + h.url, "--topics", "refunds", "--yes", "--database-url", h.url,
		"--bootstrap-servers", strings.Join(h.brokers, ","), "--timeout", "30s"}, flags...)...)
	require.Equal(h.t, wantCode, code, out+errOut)
	return out + errOut
}

// consume reads the replay topic as a consumer does. keeps decides whether a record gets an inbox row.
func (h *history) consume(keeps func(id string) bool) {
	execute(h.t, h.db, "REPLACE INTO inbox_watermarks (consumer_group, stream, record_key, version) VALUES ('points', 'position *', 'since', 1)")
	h.read(keeps)
}

func (h *history) read(keeps func(id string) bool) {
	client, err := kgo.NewClient(kgo.SeedBrokers(h.brokers...), kgo.ConsumeTopics("points.replay"), kgo.FetchIsolationLevel(kgo.ReadCommitted()), kgo.DisableClientMetrics())
	require.NoError(h.t, err)
	ctx, stop := context.WithCancel(h.t.Context())
	var running sync.WaitGroup
	h.t.Cleanup(func() { stop(); running.Wait(); client.Close() })
	running.Go(func() {
		for ctx.Err() == nil {
			records := client.PollFetches(ctx).Records()
			rows := []string{"('', '')"}
			for _, r := range records {
				if id := headerOf(r, "event_id"); keeps(id) {
					rows = append(rows, "('points', '"+id+"')")
				}
			}
			h.mu.Lock()
			h.received = append(h.received, records...)
			h.mu.Unlock()
			if _, err := h.db.ExecContext(ctx, "INSERT OR IGNORE INTO inbox_events (consumer_group, event_id) VALUES "+strings.Join(rows, ", ")); err == nil && len(records) > 0 {
				var offsets kadm.Offsets
				offsets.AddOffset("points.replay", 0, records[len(records)-1].Offset+1, -1)
				_ = h.admin.CommitAllOffsets(ctx, "points", offsets) // The command would time out.
			}
		}
	})
}

func always(string) bool { return true }

// got lists the records as ID@ORIGIN.
func (h *history) got() (all []string) {
	h.mu.Lock()
	defer h.mu.Unlock()
	for _, r := range h.received {
		all = append(all, headerOf(r, "event_id")+"@"+headerOf(r, "postrider_dead_offset"))
	}
	return all
}

func TestInboxBackfill_SendsWhatTheGapHadAndTheInboxLacks(t *testing.T) {
	h := newHistory(t)
	h.publish("a1", "", "b1", "a2", "", "a3", "")
	h.expire()
	h.publish("a4")
	h.setPosition(1)
	execute(t, h.db, "INSERT INTO inbox_events (consumer_group, event_id) VALUES ('points', 'b1')")
	execute(t, h.db, `UPDATE outbox_events SET headers = '{"postrider_replay_discard":"1"}'`)
	require.Regexp(t, `refunds +0 +1 +6 +3\n`, h.backfill(exitDone, "--dry-run"))
	require.EqualValues(t, 1, h.position())

	h.consume(always)
	rules := filepath.Join(t.TempDir(), "postrider.yaml")
	require.NoError(t, os.WriteFile(rules, []byte("protect: {rules: [{event_type: Refunded, drop: [card]}]}"), 0o600))
	h.backfill(exitDone, "-c", rules)
	require.Equal(t, []string{"a2@3", "a3@5"}, h.got())
	require.EqualValues(t, 7, h.position())
	r := h.received[0]
	require.Equal(t, []string{"a", "{}", "refunds", "2025-01-01T00:00:00.000Z", "1", ""}, []string{string(r.Key), string(r.Value),
		headerOf(r, "postrider_dead_topic"), headerOf(r, "postrider_origin_time"), headerOf(r, "postrider_replay_backfill"), headerOf(r, "postrider_replay_discard")})
	require.Regexp(t, `backfill-group +outbox_events +2 +completed .*gaps=refunds:0:1-6`, h.run(exitDone, "events", "audit"))
	require.Contains(t, h.backfill(exitDone), "has no gap")
}

func TestInboxBackfill_AndRewindKeepADiscardThatTheDatabaseLacks(t *testing.T) {
	h := newHistory(t)
	h.publish("a1", "d1")
	h.expire()
	h.copyTo("points.dead", "points", "d1")
	h.run(exitDone, "deadletters", "discard", "--group", "points", "d1", "--yes")
	h.consume(func(id string) bool { return id != "" })
	h.backfill(exitDone)
	require.Equal(t, []string{"@", "a1@0"}, h.got(), "only the discard precedes a1")

	execute(t, h.db, "DELETE FROM inbox_events")
	h.apply("a2")
	h.run(exitDone, "inbox", "rewind", "--to", "oldest", "--yes")
	require.Equal(t, []string{"a2", "d1"}, h.inboxIDs())
}

func TestInboxBackfill_PutsAReplayedEventBeforeItsKeysNext(t *testing.T) {
	h := newHistory(t)
	h.publish("d1", "d2", "a1", "a2", "a3", "b1", "a4", "b2", "c1")
	h.replay("a3", "a2")
	h.expire()
	h.publish("b3", "c2", "c3")
	h.replay("b2", "c3", "d1")
	h.setPosition(2)
	h.consume(always)
	h.backfill(exitDone)
	// d1 came before the position, and c3 follows an event that Kafka still has.
	require.Equal(t, []string{"a1@2", "a2@4", "b1@5", "a3@5", "a4@6", "c1@8", "b2@10"}, h.got())
	require.EqualValues(t, 11, h.position())
}

func TestInboxBackfill_TakesAWholeTableThatWasReplayed(t *testing.T) {
	h := newHistory(t)
	var ids []string
	for i := range 30 {
		ids = append(ids, fmt.Sprintf("a%02d", i))
	}
	h.publish(ids...)
	h.expire()
	h.replay(ids...)
	h.consume(always)
	h.backfill(exitDone)
	require.Len(t, h.got(), 30)
	require.True(t, slices.IsSorted(h.got()))
}

func TestInboxBackfill_ReadsArchivesAndTakesARestoredRowOnce(t *testing.T) {
	h := newHistory(t)
	h.publish("a1", "a2")
	dir := t.TempDir()
	h.run(exitDone, "prune", "--yes", "--set", "retention.sent=1h", "--set", "retention.mode=archive", "--set", "retention.archive_dir="+dir)
	h.publish("a3")
	h.expire()
	require.Contains(t, h.backfill(exitConflict), "no row has the offsets 0 to 1")
	h.backfill(exitDone, "--archive", dir, "--dry-run")
	h.run(exitDone, "archive", "restore", dir)

	damaged := filepath.Join(t.TempDir(), "1.jsonl.gz")
	require.NoError(t, os.WriteFile(damaged, nil, 0o600))
	require.Contains(t, h.backfill(exitConflict, "--archive", damaged), "not a readable gzip file")
	require.EqualValues(t, -1, h.position())
	h.consume(always)
	h.backfill(exitDone, "--archive", dir, "--archive", dir)
	require.Equal(t, []string{"a1@0", "a2@1", "a3@2"}, h.got())
}

func TestInboxBackfill_RefusesAHistoryThatItCannotTrust(t *testing.T) {
	markers := func(n int) []string { return make([]string, n) }
	for name, c := range map[string]struct {
		arrange  func(h *history)
		refusal  string
		bearable bool
	}{
		"as many markers as lanes": {func(h *history) { h.publish(append(markers(16), "a2")...); h.expire() }, "", false},
		"a longer hole":            {func(h *history) { h.publish(append(markers(17), "a2")...); h.expire() }, "no row has the offsets 1 to 17", true},
		"a hole at the end":        {func(h *history) { h.publish(markers(17)...); h.expire() }, "no row has the offsets 1 to 17", true},
		"another producer":         {func(h *history) { h.expire(); h.produce("x1") }, "no row has the event at offset 1", true},
		"a duplicate":              {func(h *history) { h.expire(); h.produce("a2"); h.publish("a2") }, "", false},
		"an unmarked event": {func(h *history) {
			h.expire()
			h.publish("a2")
			execute(h.t, h.db, "UPDATE outbox_events SET status = 'NEW', topic = 'refunds', kafka_topic = NULL, kafka_offset = NULL WHERE event_id = 'a2'")
		}, "", false},
		"a pruned inbox": {func(h *history) {
			h.expire()
			execute(h.t, h.db, "INSERT INTO inbox_horizon (consumer_group, horizon) VALUES ('points', '2025-02-01T00:00:00.000Z')")
		}, "cannot tell whether 1 of the events were applied", true},
		"an inbox that was pruned earlier": {func(h *history) {
			h.expire()
			execute(h.t, h.db, "INSERT INTO inbox_horizon (consumer_group, horizon) VALUES ('points', '2024-12-01T00:00:00.000Z')")
		}, "", false},
		"a receipt beyond the log": {func(h *history) { h.expire(); execute(h.t, h.db, "UPDATE outbox_events SET kafka_offset = 1") }, "earlier topic", false},
		"two events at one offset": {func(h *history) {
			h.publish("a2")
			h.expire()
			execute(h.t, h.db, "UPDATE outbox_events SET kafka_offset = 0")
		}, "earlier topic", false},
		"another event at a receipt": {func(h *history) {
			h.expire()
			h.publish("a2")
			execute(h.t, h.db, "UPDATE outbox_events SET event_id = 'z9' WHERE event_id = 'a2'")
		}, "earlier topic", false},
		"no event of the topic": {func(h *history) { h.expire(); execute(h.t, h.db, "DELETE FROM outbox_events") }, "has no event of refunds", false},
	} {
		t.Run(name, func(t *testing.T) {
			h := newHistory(t)
			h.publish("a1")
			if c.arrange(h); c.refusal == "" {
				require.NotContains(t, h.backfill(exitDone, "--dry-run"), "warning")
				return
			}
			require.Contains(t, h.backfill(exitConflict), c.refusal)
			require.EqualValues(t, -1, h.position())
			require.Contains(t, h.backfill(map[bool]int{true: exitDone, false: exitConflict}[c.bearable], "--allow-incomplete", "--dry-run"), c.refusal)
		})
	}
}

func TestInboxBackfill_RefusesATableWithoutReceipts(t *testing.T) {
	h := newHistory(t)
	require.Contains(t, h.backfill(exitUsage, "--set", "relay.after_send=delete"), "keeps no receipts")
}

func TestInboxBackfill_LeavesAnotherOutboxsGapOpen(t *testing.T) {
	h := newHistory(t)
	h.publish("a1")
	h.expire()
	h.expireBefore(4)
	h.consume(always)
	require.Contains(t, h.backfill(exitDone, "--topics", "orders", "--allow-incomplete"), "the gaps in orders were not filled")
	h.requireAt(0, 0)
	require.EqualValues(t, 1, h.position())
}

func TestInboxBackfill_ReadsOutboxesThatShareATopicTogether(t *testing.T) {
	h := newHistory(t)
	list := filepath.Join(t.TempDir(), "list.yaml")
	require.NoError(t, os.WriteFile(list, []byte("outboxes: [{outbox: {name: shop}}, {outbox: {name: bulk, table: bulk_events}}]"), 0o600))
	h.run(exitDone, "schema", "apply", "-c", list)
	h.publish("a1", "b1", "a2")
	h.expire()
	h.backfill(exitDone, "-c", list, "--outbox", "shop", "--dry-run")

	execute(t, h.db, `INSERT INTO bulk_events SELECT * FROM outbox_events WHERE event_id = 'b1';
		UPDATE bulk_events SET topic = 'refunds'; DELETE FROM outbox_events WHERE event_id = 'b1'`)
	require.Contains(t, h.backfill(exitConflict, "-c", list, "--outbox", "shop"), "outbox bulk publishes there too")
	h.consume(always)
	h.backfill(exitDone, "-c", list, "--all-outboxes")
	require.Equal(t, []string{"a1@0", "b1@1", "a2@2"}, h.got())
}

func TestEventsErase_DoesNotTakeAnAggregateIDForItsKey(t *testing.T) {
	h := newHistory(t)
	h.publish("a1", "b1")
	execute(t, h.db, "UPDATE outbox_events SET message_key = 'Refund-' || aggregate_id")
	require.Contains(t, h.run(exitNotFound, "events", "erase", "--key", "a", "--reason", "asked", "--yes"), `"Refund-a"`)
	for range 2 {
		h.run(exitDone, "events", "erase", "--key", "Refund-a", "--reason", "asked", "--yes")
	}
	require.Equal(t, []string{"b1"}, h.column("SELECT event_id FROM outbox_events"))
}

func TestInboxBackfill_ANewPartitionNeedsAStoppedGroup(t *testing.T) {
	h := newHistory(t)
	h.publish("a1")
	h.expire()
	h.join()
	require.Contains(t, h.backfill(exitConflict), "has members")
	require.EqualValues(t, -1, h.position())
}

func TestInboxBackfill_RaisesNoPositionPastAnEventThatTheDatabaseLacks(t *testing.T) {
	var once sync.Once
	for name, c := range map[string]struct {
		keeps    func(id string) bool
		code     int
		output   string
		position int64
	}{
		"the type is ignored": {func(string) bool { return false }, exitDone, "has ignored 3 events of the type Refunded", 3},
		"one row is lost":     {func(id string) bool { return id != "a2" }, exitConflict, "such as a2", 0},
		"all rows are lost": {func(id string) (again bool) {
			if again = id == "a1"; again {
				once.Do(func() { again = false })
			}
			return again
		}, exitConflict, "without keeping them", 0},
	} {
		t.Run(name, func(t *testing.T) {
			h := newHistory(t)
			h.publish("a1", "a2", "a3")
			h.expire()
			h.consume(c.keeps)
			require.Contains(t, h.backfill(c.code), c.output)
			require.Equal(t, c.position, h.position())
		})
	}
}

func TestInboxBackfill_StopsIfTheConsumerHasAnotherDatabase(t *testing.T) {
	h := newHistory(t)
	h.publish("a1")
	h.expire()
	h.read(func(string) bool { return false })
	require.Contains(t, h.backfill(exitConflict), "check the URL in --inbox")
	require.Zero(t, h.position())
}

func TestInboxBackfill_GoesOnIntoAGapThatOpensMeanwhile(t *testing.T) {
	h := newHistory(t)
	h.publish("a1")
	h.expire()
	h.publish("a2")
	h.consume(func(id string) bool {
		if id == "a1" {
			h.expire()
		}
		return true
	})
	h.backfill(exitDone)
	require.Equal(t, []string{"a1@0", "a2@1"}, h.got())
	require.EqualValues(t, 2, h.position())
}

func TestInboxBackfill_KeepsAtMostTenThousandUnreadAndStopsAtAResume(t *testing.T) {
	h := newHistory(t)
	const events = 12_600
	records := make([]*kgo.Record, events)
	for i := range records {
		records[i] = &kgo.Record{Topic: "refunds"}
	}
	require.NoError(t, h.client.ProduceSync(t.Context(), records...).FirstErr())
	h.offsets = events
	h.expire()
	execute(t, h.db, fmt.Sprintf(`WITH RECURSIVE n(i) AS (SELECT 0 UNION ALL SELECT i + 1 FROM n WHERE i < %d)
		INSERT INTO outbox_events (event_id, aggregate_type, aggregate_id, event_type, payload, status, kafka_topic, kafka_partition, kafka_offset)
		SELECT 'e' || i, 'Refund', i %% 7, 'Refunded', '{}', 'SENT', 'refunds', 0, i FROM n`, events-1))
	h.consume(func(id string) bool {
		if id == "e0" {
			h.setPosition(events)
		}
		return true
	})
	require.Contains(t, h.backfill(exitConflict), "has meanwhile gone past its gap")
	require.Len(t, h.records("points.replay"), 10_000)
}

func (g *pointsGroup) records(topic string) []*kgo.Record {
	return slices.Concat(kafkatest.CommittedRecords(g.t, strings.Join(g.brokers, ","), topic)...)
}
