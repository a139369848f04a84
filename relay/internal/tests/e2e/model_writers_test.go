package e2e

import (
	"context"
	"database/sql"
	"fmt"
	"hash/crc32"
	"math/rand/v2"
	"regexp"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/postrider/postrider/relay/internal/tests/tier"
)

const (
	writerKeys = 6
	// wrongZone is further than a test can wait, so an operator sends the events that it delays.
	wrongZone = 8 * time.Hour
)

// applications write events with their own SQL and their own clocks. Each transaction takes its aggregate's next version under
// that row's lock, and names the event after it. Those versions are the only oracle.
type applications struct {
	userTable
	anyTimes bool // A host's due times may run ahead of its other times, which only schedule_margin: never covers.

	mu      sync.Mutex
	due     map[string]time.Time // It has the events whose writer chose the time.
	distant []string             // These are due in the wrong zone.
}

func TestModel_KeyOrderHoldsForApplicationsThatWriteTheirOwnRows(t *testing.T) {
	t.Parallel()
	for _, margin := range []string{"default", "never"} {
		t.Run(margin, func(t *testing.T) {
			eachUserTable(t, eachReader, func(t *testing.T, u userTable) {
				a := &applications{userTable: u, anyTimes: margin == "never", due: map[string]time.Time{}}
				if a.anyTimes {
					u.set("outbox.schedule_margin", margin)
				}
				a.play(rand.New(rand.NewPCG(tier.Seed(t), uint64(crc32.ChecksumIEEE([]byte(t.Name()))))))
			})
		})
	}
}

// play writes beside a relay that loses connections, then without one, and then beside another.
func (a *applications) play(random *rand.Rand) {
	a.exec("CREATE TABLE aggregates (id INT PRIMARY KEY, version INT NOT NULL)")
	for key := range writerKeys {
		a.exec(fmt.Sprintf("INSERT INTO aggregates VALUES (%d, 0)", key))
	}
	step := 1 + 2*random.IntN(2)
	a.set("relay.batch", []string{"3", "500"}[random.IntN(2)])
	proxy := new(tcpProxy)
	if a.server != onSQLite {
		proxy = a.proxyDatabase()
	}
	relay := a.startRelay()
	if a.isPostgres() { // A first start would refuse this.
		a.exec(fmt.Sprint("ALTER SEQUENCE IF EXISTS outbox_events_id_seq INCREMENT BY ", step))
	}
	proxy.drops.Store(atRandom(random.Uint64(), 100))
	a.work(random, step, false)
	proxy.drops.Store(nil)
	require.Zero(a.t, relay.stop())
	a.work(random, step, false)
	relay = a.startRelay()
	a.work(random, step, true)

	a.writeNow("last", "probe")
	a.awaitPublished("probe", "last")
	for _, id := range a.distant { // The MySQL article's table shows a delay of one second as a failure.
		a.due[id] = time.Now()
		a.await(id+" to be listed", func() bool {
			return strings.Contains(a.ok("events", "list", "--status=NEW,FAILED", "--limit=1000"), id+" ")
		})
	}
	if len(a.distant) > 0 {
		a.ok(append([]string{"events", "retry", "--yes"}, a.distant...)...)
	}
	a.check()
	require.Zero(a.t, relay.stop())
	require.NotContains(a.t, relay.stderr.String(), "polling had missed")
}

func (a *applications) check() {
	want := map[string][]string{}
	for key := range writerKeys {
		var versions int
		require.NoError(a.t, a.db.QueryRow(fmt.Sprint("SELECT version FROM aggregates WHERE id = ", key)).Scan(&versions))
		for n := range versions {
			want[fmt.Sprint(key)] = append(want[fmt.Sprint(key)], fmt.Sprintf("k%d-%d", key, n+1))
		}
	}
	for key, ids := range want {
		a.awaitPublished(key, ids[len(ids)-1])
	}
	a.requireOrder(want)
	for _, record := range a.records() {
		id := header(record, "event_id")
		require.False(a.t, record.Timestamp.Before(a.due[id].Truncate(time.Second)), "%s was published before it was due", id)
	}
}

// work runs overlapping transactions on several connections.
func (a *applications) work(random *rand.Rand, idStep int, wrongZones bool) {
	var writers sync.WaitGroup
	for range 4 {
		random := rand.New(rand.NewPCG(random.Uint64(), 0))
		writers.Go(func() {
			const transactions = 20
			slow := random.IntN(transactions)
			for n := range transactions {
				assert.NoError(a.t, a.transact(a.t.Context(), random, idStep, n == slow, wrongZones && n >= transactions-3))
			}
		})
	}
	writers.Wait()
}

func (a *applications) transact(ctx context.Context, random *rand.Rand, idStep int, slow, wrongZones bool) error {
	began, key := time.Now(), random.IntN(writerKeys)
	tx, err := a.db.BeginTx(ctx, nil)
	if err != nil {
		return err
	}
	defer tx.Rollback()
	version, err := a.lock(ctx, tx, key, idStep)
	if err != nil {
		return err
	}
	if slow {
		time.Sleep(1200 * time.Millisecond)
	}
	id := fmt.Sprintf("k%d-%d", key, version)
	values, due := a.chooseTimes(random, began, wrongZones)
	a.t.Log(id, values)
	if _, err := tx.ExecContext(ctx, a.insertion(id, fmt.Sprint(key), values)); err != nil {
		return err
	}
	if time.Sleep(time.Duration(random.IntN(30)) * time.Millisecond); random.IntN(12) == 0 {
		return tx.Rollback()
	}
	a.mu.Lock()
	if a.due[id] = due; time.Until(due) > wrongZone/2 {
		a.distant = append(a.distant, id)
	}
	a.mu.Unlock()
	return tx.Commit()
}

func (a *applications) lock(ctx context.Context, tx *sql.Tx, key, idStep int) (version int, err error) {
	update := fmt.Sprint("UPDATE aggregates SET version = version + 1 WHERE id = ", key)
	if a.server == onMySQL || a.server == onMariaDB {
		update = fmt.Sprintf("SET auto_increment_increment = %d; %s", idStep, update)
	}
	if _, err = tx.ExecContext(ctx, update); err == nil {
		err = tx.QueryRowContext(ctx, fmt.Sprint("SELECT version FROM aggregates WHERE id = ", key)).Scan(&version)
	}
	return version, err
}

// chooseTimes fills the time columns as one of many services might. It returns the due time if the host has chosen that.
func (a *applications) chooseTimes(random *rand.Rand, began time.Time, wrongZones bool) (_ rowValues, due time.Time) {
	oneOf := func(choices ...string) string { return choices[random.IntN(len(choices))] }
	skews := []time.Duration{0, 0, 0, 0, 0, 0, 30 * time.Millisecond, 300 * time.Millisecond, 2 * time.Second, -3 * time.Second, -wrongZone}
	if wrongZones {
		skews = append(skews, wrongZone, wrongZone, wrongZone)
	}
	skew := skews[random.IntN(len(skews))]
	hostTime := time.Now().Add(skew)
	now, start := wallTime(hostTime), wallTime(began.Add(skew))
	values := rowValues{"created_at": oneOf("", "", "NULL", start, now), "updated_at": oneOf("", "", start, now), "next_retry_at": oneOf("", now, now, a.clock())}
	switch {
	case skew == 0 && random.IntN(15) == 0 && a.kind != "claimed rows": // An old relay has tried it. Claims keep no order beside one.
		values["status"], values["retry_count"] = "'FAILED'", "1"
	case skew == 0 || a.anyTimes, values["next_retry_at"] == "" && a.takesNoTime():
	case a.hasUpdatedAt():
		values["next_retry_at"], values[oneOf("created_at", "updated_at")] = now, now
	default:
		values["next_retry_at"], values["created_at"] = now, now
	}
	if values["next_retry_at"] == now {
		due = hostTime
	}
	return values, due
}

// atRandom drops one in so many requests.
func atRandom(seed uint64, requests int) *func([]byte) bool {
	var mu sync.Mutex
	random := rand.New(rand.NewPCG(seed, 0))
	return new(func([]byte) bool {
		mu.Lock()
		defer mu.Unlock()
		return random.IntN(requests) == 0
	})
}

// atEachStatement drops the first request with each statement that names the table, whatever its values are.
func atEachStatement(table string) *func([]byte) bool {
	var seen sync.Map
	keywords := regexp.MustCompile(`[A-Z]{4,}|last_error`)
	return new(func(request []byte) bool {
		_, known := seen.LoadOrStore(strings.Join(keywords.FindAllString(string(request), 12), " "), true)
		return !known && strings.Contains(string(request), table)
	})
}

func TestOrder_HoldsWhenAConnectionIsLostAtAnyStatement(t *testing.T) {
	eachUserTable(t, []string{"companion/postgres", "claimed rows/mysql"}, func(t *testing.T, u userTable) {
		if u.server == onSQLite {
			t.Skip("SQLite has no connection to lose")
		}
		u.set("relay.batch", "50")
		proxy := u.proxyDatabase()
		relay := u.startRelay()
		proxy.drops.Store(atEachStatement(u.table))
		// The first read has a retried row, so the relay follows it with more queries.
		statements := []string{"BEGIN", u.insertion("retried", "other", rowValues{"status": "'FAILED'", "retry_count": "1", "next_retry_at": wallTime(time.Now().Add(-time.Hour))})}
		want := map[string][]string{"other": {"retried"}}
		for n := range 300 {
			id, key := fmt.Sprint("e", n), fmt.Sprint(n%5)
			statements, want[key] = append(statements, u.insertion(id, key, nil)), append(want[key], id)
		}
		u.exec(strings.Join(statements, "; ") + "; COMMIT")
		for key, ids := range want {
			u.awaitPublished(key, ids[len(ids)-1])
		}
		u.requireOrder(want)
		proxy.drops.Store(nil)
		require.Zero(t, relay.stop())
	})
}

// On SQLite, a read with a delayed row waits for the open write transaction. The search for blocking rows that follows it then
// sees that transaction's rows, which the read itself did not.
func TestOrder_HoldsWhenAFailedRowIsCommittedDuringARead(t *testing.T) {
	t.Parallel()
	u := userTable{logOps{newRig(t, onSQLite)}, "companion"}
	u.create()
	relay := u.startRelay()
	past := wallTime(time.Now().Add(-time.Hour))
	failed := rowValues{"status": "'FAILED'", "retry_count": "1", "next_retry_at": past}
	u.exec(u.insertion("delayed", "other", rowValues{"created_at": "NULL", "next_retry_at": past}) + "; " + u.insertion("retried", "other", failed))
	tx, err := u.db.BeginTx(t.Context(), nil)
	require.NoError(t, err)
	defer tx.Rollback()
	_, err = tx.Exec(u.insertion("first", "key", nil) + "; " + u.insertion("second", "key", failed))
	require.NoError(t, err)
	time.Sleep(time.Second) // This is longer than the pause between polls.
	require.NoError(t, tx.Commit())

	u.awaitCount("status <> 'SENT'", 0)
	u.requireOrder(map[string][]string{"other": {"delayed", "retried"}, "key": {"first", "second"}})
	require.Zero(t, relay.stop())
}
