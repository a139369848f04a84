package postgres

import (
	"context"
	"slices"
	"strconv"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/require"

	"github.com/postrider/postrider/relay/internal/event"
	"github.com/postrider/postrider/relay/internal/source/table"
)

// meteredStore counts the pages of the test's tables and indexes that the server fetches for a store. Unlike a duration,
// that does not depend on the machine's load. Its keeper never takes a step, and one goroutine must make all calls.
type meteredStore struct {
	*testStore
	meter *pageMeter
}

func (s *space) openMetered(change ...func(*event.StoreOptions)) meteredStore {
	s.Helper()
	meter := &pageMeter{t: s.TB, schema: s.schema}
	var driver *tableDriver
	st, err := table.Open(s.Context(), func(ctx context.Context, o event.StoreOptions) (table.Driver, error) {
		d, err := TableAccess(ctx, o)
		if driver, _ = d.(*tableDriver); driver != nil {
			driver.config.Tracer = meter
		}
		return d, err
	}, s.options(change...))
	require.NoError(s, err)
	s.Cleanup(func() { require.NoError(s, st.Close()) })
	driver.keeper.every = 24 * time.Hour
	return meteredStore{&testStore{st, behind{driver}}, meter}
}

// ReadCost returns the pages fetched so far; see relaytest.CompareBesideSent.
func (m meteredStore) ReadCost() int64 { return m.meter.pages }

// pages returns the pages fetched during f.
func (m meteredStore) pages(f func()) int64 {
	before := m.ReadCost()
	f()
	return m.ReadCost() - before
}

// pageMeter wraps each batch in a transaction, within which the session's own counters are exact. The shared
// statistics views lag by an unknown time.
type pageMeter struct {
	t      testing.TB
	schema string
	pages  int64
}

func (m *pageMeter) TraceBatchStart(ctx context.Context, conn *pgx.Conn, _ pgx.TraceBatchStartData) context.Context {
	m.pages -= m.read(ctx, conn, "BEGIN;", "")
	return ctx
}

func (m *pageMeter) TraceBatchEnd(ctx context.Context, conn *pgx.Conn, data pgx.TraceBatchEndData) {
	if data.Err == nil { // After an error the pool discards the session, which is still in the transaction.
		m.pages += m.read(ctx, conn, "", "; COMMIT")
	}
}

func (m *pageMeter) read(ctx context.Context, conn *pgx.Conn, before, after string) (pages int64) {
	results, err := conn.PgConn().Exec(ctx, before+"SELECT sum(pg_stat_get_xact_blocks_fetched(oid)) FROM pg_class WHERE relnamespace = "+
		lit(m.schema)+"::regnamespace"+after).ReadAll()
	for _, result := range results {
		if len(result.Rows) > 0 {
			pages, _ = strconv.ParseInt(string(result.Rows[0][0]), 10, 64)
		}
	}
	if err != nil && ctx.Err() == nil {
		m.t.Errorf("count pages: %v", err)
	}
	return pages
}

func (*pageMeter) TraceBatchQuery(context.Context, *pgx.Conn, pgx.TraceBatchQueryData) {}
func (*pageMeter) TraceQueryEnd(context.Context, *pgx.Conn, pgx.TraceQueryEndData)     {}
func (*pageMeter) TraceQueryStart(ctx context.Context, _ *pgx.Conn, _ pgx.TraceQueryStartData) context.Context {
	return ctx
}

// median ignores the few polls that also run a periodic query.
func median(all []int64) int64 {
	slices.Sort(all)
	return all[len(all)/2]
}
