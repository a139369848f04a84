//go:build synctests

package consumersim

import (
	"context"
	"database/sql"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/postrider/postrider/inbox/consumer"
	"github.com/postrider/postrider/outbox"
	"github.com/postrider/postrider/schema"
)

// history is a service's life as its operators see it. It judges the database by what was written and what was given up,
// and never by the consumer's positions.
type history struct {
	*world
	plain, transactional *kgo.Client
	replicas             []*replica
	launched             int
	due                  []*kgo.Record // What the database must have, in order.
	written              int
	attempts             atomic.Int64
	down, locked         atomic.Bool // The database refuses everything, or only changes of the positions.
}

type replica struct {
	*consumer.Consumer
	link *link
	base *base
	db   *sql.DB
	stop context.CancelFunc
	done chan struct{}
	err  error
}

// connect makes new producers, since the old ones would not follow a recreated topic.
func (h *history) connect() {
	h.disconnect()
	options := []kgo.Opt{kgo.SeedBrokers(seedAddress), kgo.Dialer(h.net.DialContext), kgo.DisableClientMetrics(), kgo.ProducerLinger(0)}
	var err error
	h.plain, err = kgo.NewClient(options...)
	require.NoError(h.t, err)
	h.transactional, err = kgo.NewClient(append(options, kgo.TransactionalID("relay"))...)
	require.NoError(h.t, err)
}

func (h *history) disconnect() {
	if h.plain != nil {
		h.plain.Close()
		h.transactional.Close()
	}
}

// launch starts a member on a database.
func (h *history) launch(dsn string) *replica {
	h.launched++
	r := &replica{link: &link{w: h.world, open: map[*conn]bool{}}, done: make(chan struct{})}
	r.base = &base{w: h.world, dsn: dsn, exited: r.done, refuses: func(query string) error {
		if h.down.Load() {
			return errRefused
		} else if h.locked.Load() && strings.HasPrefix(query, `UPDATE "inbox_watermarks"`) {
			return errLocked
		}
		return nil
	}}
	r.db = sql.OpenDB(r.base)
	r.db.SetMaxOpenConns(h.pool)
	r.Consumer = consumer.New(consumer.Options{
		Group: group, Topics: []string{topic}, DB: r.db, Dialect: outbox.SQLite, Batch: h.batch, Concurrency: h.concurrent, OnFailure: h.policy,
		Kafka: []kgo.Opt{
			kgo.SeedBrokers(seedAddress), kgo.Dialer(r.link.dial), kgo.DisableClientMetrics(), kgo.FetchMaxBytes(1 << 10),
			kgo.SessionTimeout(h.session), kgo.HeartbeatInterval(h.session / 3), kgo.MetadataMinAge(100 * time.Millisecond),
		},
		Handler: func(ctx context.Context, tx *sql.Tx, e consumer.Event) error {
			time.Sleep(time.Duration(h.number(20)) * time.Millisecond)
			_, err := tx.ExecContext(ctx, noteEffect, e.ID, string(e.Key), 0)
			return err
		},
		Hooks: consumer.Hooks{Start: func(ctx context.Context, _ consumer.Event) (context.Context, func(error)) {
			h.attempts.Add(1)
			return ctx, func(error) {}
		}},
		Logger: slog.New(slog.NewTextHandler(h.world, nil)).With("by", h.launched),
	})
	var ctx context.Context
	ctx, r.stop = context.WithCancel(context.Background())
	go func() {
		defer close(r.done)
		r.err = r.Run(ctx)
		_ = r.db.Close()
	}()
	return r
}

// otherDatabase returns that of a laptop. It has a position, as an old dump would, or its member would stay out of the group.
func (h *history) otherDatabase() string {
	dsn := strings.Replace(h.dsn, "service.db", fmt.Sprint("other", h.launched, ".db"), 1)
	db, err := sql.Open("sqlite", dsn)
	require.NoError(h.t, err)
	defer db.Close()
	_, err = schema.Apply(h.t.Context(), db, outbox.SQLite, schema.Inbox)
	require.NoError(h.t, err)
	_, err = db.Exec(effectsTable)
	require.NoError(h.t, err)
	_, err = db.Exec("INSERT INTO inbox_watermarks (consumer_group, stream, record_key, version) VALUES (?, ?, ?, ?)",
		group, "position "+topic, fmt.Sprintf("%x:0", h.cluster.TopicInfo(topic).TopicID), h.logEnds()[topic][0].At)
	require.NoError(h.t, err)
	return dsn
}

func (h *history) up() {
	for len(h.replicas) < h.slots {
		h.replicas = append(h.replicas, h.launch(h.dsn))
	}
}

// halt returns once the group has no members.
func (h *history) halt() {
	for _, r := range h.replicas {
		r.stop()
	}
	for _, r := range h.replicas {
		if <-r.done; r.err != nil {
			h.t.Errorf("P5: a false stop: %v", r.err)
		}
	}
	h.replicas = nil
	h.await("the group is empty", func() bool {
		groups, err := h.admin.DescribeGroups(context.Background(), group)
		return err != nil || len(groups[group].Members) == 0
	})
}

func (h *history) crash() {
	for _, r := range h.replicas {
		r.base.dead.Store(true)
		r.link.kill()
	}
	h.halt()
}

func (h *history) haltOrCrash() { []func(){h.halt, h.crash}[h.number(2)]() }

func (h *history) pause() { time.Sleep(time.Duration(h.number(1500)) * time.Millisecond) }

// traffic writes some events, in a Kafka transaction or without.
func (h *history) traffic() []*kgo.Record {
	if h.number(2) == 0 {
		return h.write(h.plain, "k")
	}
	require.NoError(h.t, h.transactional.BeginTransaction())
	records := h.write(h.transactional, "k")
	require.NoError(h.t, h.transactional.EndTransaction(context.Background(), kgo.TryCommit))
	return records
}

func (h *history) write(client *kgo.Client, keyPrefix string) (records []*kgo.Record) {
	for range 3 + h.number(6) {
		id := eventID(h.written)
		r := &kgo.Record{Topic: topic, Key: fmt.Append(nil, keyPrefix, h.number(h.keys)), Headers: []kgo.RecordHeader{{Key: "event_id", Value: []byte(id)}}}
		require.NoError(h.t, client.ProduceSync(context.Background(), r).FirstErr())
		h.note("written %s key %s to %d-%d", id, r.Key, r.Partition, r.Offset)
		h.written, h.due, records = h.written+1, append(h.due, r), append(records, r)
		time.Sleep(time.Duration(h.number(60)) * time.Millisecond)
	}
	return records
}

// giveUp records that an operator has decided against events.
func (h *history) giveUp(records []*kgo.Record) {
	h.due = slices.DeleteFunc(h.due, func(r *kgo.Record) bool { return slices.Contains(records, r) })
}

// onEachTable runs a statement on each of the service's tables, in one transaction.
func (h *history) onEachTable(statement string) {
	tx, err := h.db.Begin()
	require.NoError(h.t, err)
	for _, table := range []string{"effects", "inbox_events", "inbox_parked", "inbox_watermarks"} {
		_, err = tx.Exec(strings.ReplaceAll(statement, "@", table))
		require.NoError(h.t, err)
	}
	require.NoError(h.t, tx.Commit())
}

func (h *history) backUp() {
	h.note("backup")
	h.onEachTable("DROP TABLE IF EXISTS old_@; CREATE TABLE old_@ AS SELECT * FROM @")
}

func (h *history) restore() {
	h.note("restore")
	h.onEachTable("DELETE FROM @; INSERT INTO @ SELECT * FROM old_@")
}

func (h *history) logEnds() kadm.Offsets {
	ends, err := h.admin.ListEndOffsets(context.Background(), topic)
	require.NoError(h.t, err)
	return ends.Offsets()
}

func (h *history) groupOffsets() kadm.Offsets {
	offsets, _ := h.admin.FetchOffsets(context.Background(), group)
	return offsets.Offsets()
}

// setOffsets commits as a tool does, with the metadata that it is given.
func (h *history) setOffsets(offsets kadm.Offsets) {
	require.NoError(h.t, kadm.NewClient(h.plain).CommitAllOffsets(context.Background(), group, offsets))
}

func (h *history) expireOffsets() {
	_, err := h.admin.DeleteGroup(context.Background(), group)
	require.NoError(h.t, err)
}

// expireRecords deletes all records.
func (h *history) expireRecords() {
	h.note("retention")
	deleted, err := h.admin.DeleteRecords(context.Background(), h.logEnds())
	require.NoError(h.t, err)
	require.NoError(h.t, deleted.Error())
}

// applied returns the ids of the effects by key, and wanted those that are due.
func (h *history) applied() map[string][]string {
	rows, err := h.db.Query("SELECT record_key, event_id FROM effects ORDER BY n")
	require.NoError(h.t, err)
	defer rows.Close()
	ids := map[string][]string{}
	for rows.Next() {
		var key, id string
		require.NoError(h.t, rows.Scan(&key, &id))
		ids[key] = append(ids[key], id)
	}
	require.NoError(h.t, rows.Err())
	return ids
}

func (h *history) wanted() map[string][]string {
	ids := map[string][]string{}
	for _, r := range h.due {
		ids[string(r.Key)] = append(ids[string(r.Key)], string(r.Headers[0].Value))
	}
	return ids
}

// awaitEffects returns as soon as the database has every event that is due, once and in order, and no other.
func (h *history) awaitEffects() {
	for limit := time.Now().Add(time.Minute); fmt.Sprint(h.applied()) != fmt.Sprint(h.wanted()); time.Sleep(100 * time.Millisecond) {
		if err := h.stopped(); err != nil {
			h.t.Fatalf("P5: a false stop: %v", err)
		} else if time.Now().After(limit) {
			h.t.Fatalf("P5: the effects differ from the events\n have %v\n want %v", h.applied(), h.wanted())
		}
	}
}

// catchUp waits until all is applied and committed, and nothing more happens.
func (h *history) catchUp() {
	h.up()
	h.awaitEffects()
	time.Sleep(2500 * time.Millisecond)
	h.await("P5: the offsets reach the end", func() bool { return h.stopped() != nil || h.committedIs(h.logEnds()) })
	h.awaitEffects()
	require.NoError(h.t, h.stopped(), "P5: a false stop")
}

func (h *history) committedIs(offsets kadm.Offsets) bool {
	committed := h.groupOffsets()
	for n, o := range offsets[topic] {
		if c, found := committed.Lookup(topic, n); !found || c.At != o.At {
			return false
		}
	}
	return true
}

func (h *history) stopped() error {
	for _, r := range h.replicas {
		select {
		case <-r.done:
			return r.err
		default:
		}
	}
	return nil
}

func (h *history) awaitAdvice(command string) {
	h.up()
	h.await("P5: no advice to run "+command, func() bool {
		return slices.ContainsFunc(h.replicas, func(r *replica) bool { return strings.Contains(fmt.Sprint(r.Ready()), command) })
	})
}

// goOnFromKafka expects the members to stay out of the group, and then gives the database the group's offsets.
func (h *history) goOnFromKafka() {
	h.awaitAdvice("postrider inbox rewind --group g")
	for n, o := range h.groupOffsets()[topic] {
		if n > 0 && h.seed%2 == 0 { // One row admits the members. The other partitions must then start at Kafka's offsets.
			continue
		}
		_, err := h.db.Exec("INSERT INTO inbox_watermarks (consumer_group, stream, record_key, version) VALUES (?, ?, ?, ?)",
			group, "position "+topic, fmt.Sprintf("%x:%d", h.cluster.TopicInfo(topic).TopicID, n), o.At)
		require.NoError(h.t, err)
	}
}

// acceptLoss expects a partition to wait at a gap, and then does what the error says.
func (h *history) acceptLoss(lost []*kgo.Record) {
	h.awaitAdvice("postrider inbox resume --group g")
	if h.pause(); h.number(2) == 0 {
		h.halt()
	}
	for _, r := range lost {
		require.NotContains(h.t, h.applied()[string(r.Key)], string(r.Headers[0].Value))
	}
	h.giveUp(lost)
	starts, err := h.admin.ListStartOffsets(context.Background(), topic)
	require.NoError(h.t, err)
	starts.Each(func(o kadm.ListedOffset) {
		key := fmt.Sprintf("%x:%d", h.cluster.TopicInfo(topic).TopicID, o.Partition)
		_, err := h.db.Exec("UPDATE inbox_watermarks SET version = max(version, ?) WHERE record_key = ?", o.Offset, key)
		require.NoError(h.t, err)
	})
}
