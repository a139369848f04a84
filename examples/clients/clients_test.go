package clients

import (
	"context"
	"database/sql"
	"fmt"
	"strings"
	"testing"
	"time"

	_ "github.com/jackc/pgx/v5/stdlib"
	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"
)

const (
	users  = 4
	events = 120
)

// TestClients_EachEventOnce: a client is killed in the middle, two others take over and rebalance, every event stands in
// the topic twice; then each is in effect once, the inbox holds it once, and nothing of the topic is left.
func TestClients_EachEventOnce(t *testing.T) {
	t.Parallel()
	for _, c := range programs {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			w := newWorld(t, c)
			for i := range users {
				w.exec(t, `INSERT INTO users VALUES ($1)`, fmt.Sprint("u", i))
			}
			w.write(t, 0, events/2)
			release := w.hold(t)
			first := w.start(t)
			w.awaitHeld(t, first)
			require.Never(t, func() bool { return w.lag(t) < events/2 }, 2*time.Second, 100*time.Millisecond,
				"no offset passes an event whose transaction is open")
			release()
			require.Eventually(t, func() bool { return w.applied(t) > 0 }, time.Minute, 5*time.Millisecond, "%s", first)
			first.kill(t)
			killed := w.applied(t)
			second := w.start(t)
			w.write(t, events/2, events)
			w.write(t, 0, events) // everything once more
			third := w.start(t)   // whoever comes takes partitions of the other
			require.Eventually(t, func() bool { return w.lag(t) == 0 }, time.Minute, 50*time.Millisecond, "%s\n%s", second, third)
			second.stop(t)
			third.stop(t)
			t.Logf("%d of %d were applied when the first was killed", killed, events/2)
			require.Equal(t, events, w.count(t, `SELECT count(*) FROM inbox_events WHERE consumer_group = $1`, w.group))
			for i := range users {
				require.Equal(t, events/users, w.count(t, `SELECT orders FROM points WHERE user_id = $1`, fmt.Sprint("u", i)))
			}
		})
	}
}

// TestClients_DeadReplayedAndDiscarded: what the database refuses goes to the group's dead letters as ours do. The client
// applies once what the command replays, and never what it discards, also when it is read again.
func TestClients_DeadReplayedAndDiscarded(t *testing.T) {
	t.Parallel()
	for _, c := range programs {
		if !c.deadLetters {
			continue
		}
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			w := newWorld(t, c)
			w.exec(t, `INSERT INTO users VALUES ('u2'), ('u3')`)
			w.write(t, 0, 4) // of u0 to u3, and nobody knows u0 and u1
			w.send(t, "e-nul", `\u0000`, 0)
			w.send(t, "e-large", "u9", 999_800) // which a topic takes, and its letter has more headers
			client := w.start(t)
			require.Eventually(t, func() bool { return w.lag(t) == 0 }, time.Minute, 50*time.Millisecond, "%s", client)
			require.Equal(t, 2, w.applied(t))
			require.ElementsMatch(t, []string{"e-0 permanent", "e-1 permanent", "e-large permanent", "e-nul permanent"}, w.letters(t))

			w.exec(t, `INSERT INTO users VALUES ('u0'), ('u1')`)
			for _, id := range []string{"e-1", "e-large", "e-nul"} {
				w.postrider(t, "deadletters", "discard", "--group", w.group, id, "--yes")
			}
			require.Equal(t, "1 record replayed to "+w.group+".replay\n", w.postrider(t, "deadletters", "replay", "--group", w.group, "--all", "--yes"))
			require.Eventually(t, func() bool {
				return w.applied(t) == 3 && w.count(t, `SELECT count(*) FROM inbox_events WHERE consumer_group = $1`, w.group) == 6
			}, time.Minute, 50*time.Millisecond, "%s", client)
			w.write(t, 0, 4) // the group is set back, say
			require.Eventually(t, func() bool { return w.lag(t) == 0 }, time.Minute, 50*time.Millisecond, "%s", client)
			require.Empty(t, w.letters(t))
			require.Equal(t, 3, w.applied(t))
			require.Equal(t, 1, w.count(t, `SELECT orders FROM points WHERE user_id = 'u0'`))
			client.stop(t)
		})
	}
}

// hold keeps every effect from being written until release is called.
func (w *world) hold(t *testing.T) (release func()) {
	t.Helper()
	tx, err := w.db.BeginTx(context.WithoutCancel(t.Context()), nil)
	require.NoError(t, err)
	t.Cleanup(func() { _ = tx.Rollback() })
	_, err = tx.ExecContext(t.Context(), `LOCK TABLE points IN EXCLUSIVE MODE`)
	require.NoError(t, err)
	return func() { require.NoError(t, tx.Rollback()) }
}

// awaitHeld waits until the client stands before the lock.
func (w *world) awaitHeld(t *testing.T, p *process) {
	t.Helper()
	require.Eventually(t, func() bool {
		return w.count(t, `SELECT count(*) FROM pg_locks WHERE NOT granted AND relation = 'points'::regclass`) > 0
	}, time.Minute, 20*time.Millisecond, "%s", p)
}

// write puts events [from, to) into the topic, one user after the other.
func (w *world) write(t *testing.T, from, to int) {
	t.Helper()
	for i := from; i < to; i++ {
		w.send(t, fmt.Sprint("e-", i), fmt.Sprint("u", i%users), 0)
	}
}

// send puts an event into the topic, with a header that is no text beside ours, and spaces that make it larger.
func (w *world) send(t *testing.T, id, user string, spaces int) {
	t.Helper()
	require.NoError(t, w.kafka.ProduceSync(t.Context(), &kgo.Record{
		Topic: w.topic, Key: []byte(user), Value: []byte(`{"userId": "` + user + `"}` + strings.Repeat(" ", spaces)),
		Headers: []kgo.RecordHeader{
			{Key: "event_id", Value: []byte(id)}, {Key: "event_type", Value: []byte("OrderCreated")}, {Key: "span", Value: []byte{0xff}},
		},
	}).FirstErr())
}

func (w *world) applied(t *testing.T) int {
	t.Helper()
	return w.count(t, `SELECT coalesce(sum(orders), 0) FROM points`)
}

func (w *world) count(t *testing.T, query string, args ...any) int {
	t.Helper()
	var n int
	err := w.db.QueryRowContext(t.Context(), query, args...).Scan(&n)
	if err == sql.ErrNoRows {
		return 0
	}
	require.NoError(t, err)
	return n
}

func (w *world) exec(t *testing.T, query string, args ...any) {
	t.Helper()
	_, err := w.db.ExecContext(context.WithoutCancel(t.Context()), query, args...)
	require.NoError(t, err)
}
