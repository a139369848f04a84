package binlog

import (
	"context"
	"crypto/rand"
	"database/sql"
	"net/url"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/postrider/postrider/internal/base/diagnosis"
	"github.com/postrider/postrider/relay/internal/event"
	"github.com/postrider/postrider/relay/internal/source/cdc"
	"github.com/postrider/postrider/relay/internal/task"
	"github.com/postrider/postrider/relay/internal/tests/testdb"
)

const debeziumTable = `CREATE TABLE outbox (id VARCHAR(36) PRIMARY KEY, aggregatetype VARCHAR(255) DEFAULT 'order',
aggregateid VARCHAR(255) DEFAULT 'k', type VARCHAR(255), payload JSON)`

// rig is a database with Debezium's outbox table and one writer session.
type rig struct {
	*testing.T
	ctx     context.Context
	url     url.URL
	name    string
	mariadb bool
	db      *sql.DB
	table   event.Table
}

func onBoth(t *testing.T, test func(*rig)) {
	t.Parallel()
	for _, flavor := range []string{"mysql", "mariadb"} {
		t.Run(flavor, func(t *testing.T) {
			address := serverAddress(t, flavor)
			t.Parallel()
			test(newRig(t, address))
		})
	}
}

func serverAddress(t *testing.T, flavor string) string {
	return testdb.Address(t, "POSTRIDER_TEST_"+strings.ToUpper(flavor))
}

func connectRig(t *testing.T, address string) *rig {
	u, err := url.Parse(address)
	require.NoError(t, err)
	ctx, cancel := context.WithTimeout(t.Context(), 3*time.Minute)
	t.Cleanup(cancel)
	db := testdb.Open(t, address)
	db.SetMaxOpenConns(1)
	return &rig{T: t, ctx: ctx, url: *u, name: u.Path[1:], mariadb: u.Scheme == "mariadb", db: db, table: event.Table{
		Name: "outbox", States: event.States{New: "NEW", Sending: "SENDING", Sent: "SENT", Failed: "FAILED", Dead: "DEAD"},
		Columns: event.Columns{ID: "id", AggregateType: "aggregatetype", AggregateID: "aggregateid", EventType: "type?", Payload: "payload",
			Status: "status?", LastError: "last_error?", CreatedAt: "created_at?", Headers: "headers?", MessageKey: "message_key?"},
	}}
}

func newRig(t *testing.T, address string) *rig {
	r := connectRig(t, testdb.Create(t, address, "binlog_"+strings.ToLower(rand.Text())[:16], "CHARACTER SET utf8mb4").String())
	r.exec(debeziumTable)
	return r
}

func (r *rig) session() *rig { return connectRig(r.T, r.url.String()) }

func (r *rig) exec(statements ...string) {
	r.Helper()
	for _, s := range statements {
		_, err := r.db.ExecContext(r.ctx, s)
		require.NoError(r, err, "%.200s", s)
	}
}

func (r *rig) atEnd(statement string) {
	r.Cleanup(func() { _, _ = r.db.ExecContext(context.Background(), statement) })
}

func (r *rig) pick(mysql, mariadb string) string {
	if r.mariadb {
		return mariadb
	}
	return mysql
}

func add(ids ...string) string {
	return "INSERT INTO outbox (id, payload) VALUES ('" + strings.Join(ids, `', '"secret"'), ('`) + `', '"secret"')`
}

func (r *rig) open() *log {
	r.Helper()
	l, err := Open(r.ctx, cdc.Options{URL: r.url.String(), Table: r.table})
	require.NoError(r, err)
	r.Cleanup(func() { _ = l.Close() })
	return l.(*log)
}

func (r *rig) start() (*log, cdc.Position) {
	r.Helper()
	l := r.open()
	p, err := l.Init(r.ctx, nil)
	require.NoError(r, err)
	return l, p
}

func (r *rig) snapshot(l *log) (events []*event.Event, p cdc.Position) {
	r.Helper()
	p, err := l.Init(r.ctx, func(batch []*event.Event) error { events = append(events, batch...); return nil })
	require.NoError(r, err)
	return events, p
}

// tryRead returns everything committed after p as one batch.
func (r *rig) tryRead(l *log, p cdc.Position) (all cdc.Batch, err error) {
	s, err := l.Open(r.ctx, p)
	if err != nil {
		return all, err
	}
	defer func() { _ = s.Close() }()
	for !all.CaughtUp {
		b, err := s.Next(r.ctx, 2, 1<<20)
		if err != nil {
			return all, err
		}
		require.LessOrEqual(r, len(b.Changes), 2)
		all = cdc.Batch{Changes: append(all.Changes, b.Changes...), After: b.After, CaughtUp: b.CaughtUp}
	}
	return all, nil
}

func (r *rig) read(l *log, p cdc.Position) cdc.Batch {
	r.Helper()
	b, err := r.tryRead(l, p)
	require.NoError(r, err)
	return b
}

func (r *rig) expect(l *log, p cdc.Position, want string) cdc.Batch {
	r.Helper()
	b := r.read(l, p)
	var ids []string
	for _, c := range b.Changes {
		ids = append(ids, c.Event.ID)
	}
	require.Equal(r, want, strings.Join(ids, " "))
	return b
}

// watch returns once Watch is streaming.
func (r *rig) watch(l *log) (commits chan struct{}, ended chan error) {
	r.Helper()
	ready, commits, ended := make(chan struct{}), make(chan struct{}, 100), make(chan error, 1)
	go func() { ended <- l.Watch(r.ctx, func() { close(ready) }, func() { task.Signal(commits) }) }()
	select {
	case <-ready:
	case err := <-ended:
		r.Fatal(err)
	}
	return commits, ended
}

func (r *rig) await(commits chan struct{}, ended chan error) {
	r.Helper()
	select {
	case <-commits:
	case err := <-ended:
		r.Fatal(err)
	}
}

// fix runs the statements of a setup error that names all of causes.
func (r *rig) fix(err error, causes ...string) {
	r.Helper()
	setup := diagnosis.As(err)
	require.NotNil(r, setup, "%v", err)
	for _, cause := range causes {
		require.Contains(r, setup.Reason, cause)
	}
	r.exec(strings.Split(setup.Fix.String(), "\n")...)
}
