package parked

import (
	"context"
	"crypto/rand"
	"errors"
	tables "github.com/postrider/postrider/relay/internal/source/table"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/postrider/postrider/relay/internal/event"
	"github.com/postrider/postrider/relay/internal/source/mysql"
	"github.com/postrider/postrider/relay/internal/source/postgres"
	"github.com/postrider/postrider/relay/internal/tests/testdb"
)

func eachTable(t *testing.T, f func(*testing.T, *Table)) {
	for _, server := range []string{"POSTGRES", "POSTGRES_NEWEST", "MYSQL", "MARIADB"} {
		t.Run(server, func(t *testing.T) {
			url := testdb.Address(t, "POSTRIDER_TEST_"+server)
			t.Parallel()
			name := "Out box " + rand.Text() + rand.Text()
			open := mysql.OpenDB
			if strings.HasPrefix(server, "POSTGRES") {
				open = postgres.OpenDB
			}
			pool, err := open(t.Context(), url)
			require.NoError(t, err)
			table := New(pool, event.StoreOptions{URL: url, Table: event.Table{Name: `"` + name + `"`, Columns: event.Columns{ID: "id", Payload: "payload"}}})
			name = table.dialect.Quote(name)
			t.Cleanup(func() {
				assert.NoError(t, table.exec(context.Background(), "DROP TABLE IF EXISTS "+name+", "+table.events+", "+table.state))
				assert.NoError(t, table.Close())
			})
			require.NoError(t, table.exec(t.Context(), "CREATE TABLE "+name+" (id TEXT, payload TEXT)"))
			concurrently(t, func() error { _, err := table.Create(t.Context()); return err })
			f(t, table)
		})
	}
}

func concurrently(t *testing.T, f func() error) {
	var running sync.WaitGroup
	for range 3 {
		running.Go(func() { assert.NoError(t, f()) })
	}
	running.Wait()
}

func filling(failure error, events ...*event.Event) func(func([]event.EventRow) error) (string, error) {
	return func(add func([]event.EventRow) error) (string, error) {
		var rows []event.EventRow
		for _, e := range events {
			rows = append(rows, RowOf(e))
		}
		return "start", errors.Join(add(rows), failure)
	}
}

func reader(t *testing.T, table *Table) event.Admin {
	o := event.StoreOptions{URL: table.options.URL, Name: "test", Table: Mapping(table.options.Table.Name), ReadOnly: true}
	var store interface {
		event.Admin
		Close() error
	}
	var err error
	if table.dialect.Parking().TextHeaders {
		store, err = tables.Open(t.Context(), postgres.TableAccess, o)
	} else {
		store, err = tables.Open(t.Context(), mysql.TableAccess, o)
	}
	require.NoError(t, err)
	t.Cleanup(func() { _ = store.Close() })
	return store
}

func TestParkedEventsAreReadBackUnchanged(t *testing.T) {
	const binary = "\x00\xff'\\ "
	long := strings.Repeat(rand.Text(), 4000)
	_, malformed := event.DecodeHeaders([]byte(`{"a": é`))
	events := []*event.Event{
		{ID: "tombstone"},
		{ID: "", Key: new(""), Payload: []byte{}},
		{ID: binary, AggregateType: binary, AggregateID: binary, Type: binary, Topic: binary, Key: new(binary), Payload: []byte(binary)},
		{ID: long, Topic: long, Key: &long, Payload: []byte(strings.Repeat(long, 20)), CreatedAt: time.Date(2024, 3, 31, 2, 30, 0, 123456000, time.UTC)},
		{ID: "headers", Headers: []event.Header{{Name: "b", Value: []byte("\x00😀\"\\")}, {Name: "", Value: []byte("1.0")}, {Name: "b", Value: []byte("é")}}},
		{ID: "malformed", Malformed: malformed},
	}
	eachTable(t, func(t *testing.T, table *Table) {
		require.NoError(t, table.ParkRows(t.Context(), 1, filling(nil, events...)))
		store := reader(t, table)
		for i, want := range events {
			got, _, err := store.Get(t.Context(), want.ID)
			require.NoError(t, err)
			got.Row, got.State, got.Age = "", "", 0
			assert.True(t, assert.ObjectsAreEqual(*want, got.Event), "event %d: %.40v", i, got.Event.ID)
		}
		keys, err := table.BlockedKeys(t.Context(), 10)
		require.NoError(t, err)
		require.ElementsMatch(t, []string{"", binary, long}, keys)
	})
}

func TestParkIsAtomicAndIdempotent(t *testing.T) {
	eachTable(t, func(t *testing.T, table *Table) {
		ctx, e := t.Context(), &event.Event{ID: "repeated"}
		require.ErrorIs(t, table.ParkRows(ctx, 2, filling(assert.AnError, e)), assert.AnError)
		concurrently(t, func() error { return table.ParkRows(ctx, 2, filling(nil, e, e)) })
		require.NoError(t, table.ParkRows(ctx, 1, filling(nil, e)))
		rows, err := reader(t, table).List(ctx, event.Filter{})
		require.NoError(t, err)
		require.Len(t, rows, 2)
		seq, start, err := table.State(ctx)
		require.NoError(t, err)
		require.Equal(t, []any{int64(2), "start"}, []any{seq, start})
	})
}
