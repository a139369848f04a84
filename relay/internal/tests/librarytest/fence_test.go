package librarytest

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"math"
	"math/rand/v2"
	"net/url"
	"sync"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/postrider/postrider/inbox"
	"github.com/postrider/postrider/outbox"
)

// payments makes a table whose keys tell a repeated payment.
func payments(t *testing.T, b *base) *inbox.BusinessKey {
	t.Helper()
	b.exec(t, `CREATE TABLE payments (id INT NOT NULL PRIMARY KEY, order_no VARCHAR(64) NOT NULL, attempt INT NOT NULL,
		CONSTRAINT payments_order UNIQUE (order_no, attempt))`, "CREATE TABLE stock (n INT)")
	return inbox.NewBusinessKey(b.dialect, inbox.BusinessKeyOptions{
		Table: "payments", Constraint: "payments_order", Columns: []string{"order_no", "attempt"},
	})
}

func TestBusinessKey_Apply(t *testing.T) {
	t.Parallel()
	onEvery(t, func(t *testing.T, b *base) {
		key := payments(t, b)
		require.NoError(t, key.Check(t.Context(), b.DB))
		pay := func(tx *sql.Tx, id int, order string) func(context.Context) error {
			return func(ctx context.Context) error {
				if _, err := tx.ExecContext(ctx, "INSERT INTO stock VALUES (1)"); err != nil {
					return err
				}
				_, err := tx.ExecContext(ctx, fmt.Sprintf("INSERT INTO payments VALUES (%d, '%s', 1)", id, order))
				if err != nil {
					return fmt.Errorf("pay %s: %w", order, err)
				}
				return nil
			}
		}
		b.inTx(t, func(ctx context.Context, tx *sql.Tx) {
			for i, c := range []struct {
				order string
				fresh bool
			}{{"o-1", true}, {"o-1", false}, {"o-2", true}, {"o-1", false}} {
				fresh, err := key.Apply(ctx, tx, inbox.Record{}, pay(tx, i, c.order))
				require.NoError(t, err)
				require.Equal(t, c.fresh, fresh, "%d", i)
			}
		})
		require.Equal(t, 2, one[int](t, b, "SELECT count(*) FROM stock"), "what a repetition did before the refusal is undone")
		require.Equal(t, 2, one[int](t, b, "SELECT count(*) FROM payments"))

		// Another key of the table is no repetition, and what the handler says is returned as it is.
		for _, handle := range []func(*sql.Tx) func(context.Context) error{
			func(tx *sql.Tx) func(context.Context) error { return pay(tx, 0, "o-9") },
			func(*sql.Tx) func(context.Context) error {
				return func(context.Context) error { return errors.New("no stock") }
			},
		} {
			tx, err := b.BeginTx(t.Context(), nil)
			require.NoError(t, err)
			_, err = key.Apply(t.Context(), tx, inbox.Record{}, handle(tx))
			require.Error(t, err)
			require.NoError(t, tx.Rollback())
		}
	})
}

// TestBusinessKey_Concurrently: of consumers that get one event at once, one applies it.
func TestBusinessKey_Concurrently(t *testing.T) {
	t.Parallel()
	onEvery(t, func(t *testing.T, b *base) {
		if b.dialect == outbox.SQLite {
			b.DB = b.open(t, url.Values{"_txlock": {"immediate"}})
		}
		key := payments(t, b)
		var wait sync.WaitGroup
		for i := range 6 {
			wait.Go(func() {
				tx, err := b.BeginTx(t.Context(), nil)
				if err != nil {
					t.Error(err)
					return
				}
				defer func() { _ = tx.Rollback() }()
				_, err = key.Apply(t.Context(), tx, inbox.Record{}, func(ctx context.Context) error {
					if _, err := tx.ExecContext(ctx, "INSERT INTO stock VALUES (1)"); err != nil {
						return err
					}
					_, err := tx.ExecContext(ctx, fmt.Sprintf("INSERT INTO payments VALUES (%d, 'o-1', 1)", i))
					return err
				})
				if err = errors.Join(err, tx.Commit()); err != nil {
					t.Errorf("apply: %v", err)
				}
			})
		}
		wait.Wait()
		require.Equal(t, 1, one[int](t, b, "SELECT count(*) FROM payments"))
		require.Equal(t, 1, one[int](t, b, "SELECT count(*) FROM stock"))
	})
}

func TestBusinessKey_Check(t *testing.T) {
	t.Parallel()
	onEvery(t, func(t *testing.T, b *base) {
		payments(t, b)
		b.exec(t, "CREATE INDEX payments_attempt ON payments (attempt)")
		primary := map[outbox.Dialect]string{outbox.Postgres: "payments_pkey", outbox.MySQL: "PRIMARY", outbox.MariaDB: "PRIMARY"}[b.dialect]
		for _, c := range []struct {
			options inbox.BusinessKeyOptions
			exists  bool
		}{
			{inbox.BusinessKeyOptions{Table: "payments", Constraint: primary, Columns: []string{"id"}}, true},
			{inbox.BusinessKeyOptions{Table: "payments", Constraint: "payments_attempt", Columns: []string{"attempt"}}, false},
			{inbox.BusinessKeyOptions{Table: "payments", Constraint: "nothing", Columns: []string{"order_no"}}, false},
			{inbox.BusinessKeyOptions{Table: "stock", Constraint: "payments_order", Columns: []string{"order_no", "attempt"}}, false},
		} {
			err := inbox.NewBusinessKey(b.dialect, c.options).Check(t.Context(), b.DB)
			if c.exists {
				require.NoError(t, err)
			} else {
				require.ErrorIs(t, err, inbox.ErrNoUniqueKey, "%v", c.options)
			}
		}
		wrong := inbox.NewBusinessKey(b.dialect, inbox.BusinessKeyOptions{Table: "a.b.c"})
		require.ErrorContains(t, wrong.Err(), "a.b.c")
		require.Equal(t, wrong.Err(), wrong.Check(t.Context(), b.DB))
		if b.dialect == outbox.Postgres {
			b.exec(t, "ALTER TABLE payments DROP CONSTRAINT payments_order, ADD CONSTRAINT payments_order UNIQUE (order_no, attempt) DEFERRABLE")
			require.ErrorIs(t, paymentsKey(b).Check(t.Context(), b.DB), inbox.ErrNoUniqueKey, "it would be refused at the commit")
		}
	})
}

func paymentsKey(b *base) *inbox.BusinessKey {
	return inbox.NewBusinessKey(b.dialect, inbox.BusinessKeyOptions{Table: "payments", Constraint: "payments_order"})
}

func TestWatermark_Apply(t *testing.T) {
	t.Parallel()
	onEvery(t, func(t *testing.T, b *base) {
		b.apply(t)
		apply := func(db *sql.DB, group string, options inbox.WatermarkOptions, r inbox.Record) (fresh bool, err error) {
			t.Helper()
			mark := inbox.NewWatermark(b.dialect, group, options)
			require.NoError(t, mark.Check(t.Context(), db))
			tx, err := db.BeginTx(t.Context(), nil)
			require.NoError(t, err)
			defer func() { _ = tx.Rollback() }()
			ran := false
			fresh, err = mark.Apply(t.Context(), tx, r, func(context.Context) error { ran = true; return nil })
			require.Equal(t, fresh, ran)
			if err == nil {
				require.NoError(t, tx.Commit())
			}
			return fresh, err
		}
		byHeader := inbox.WatermarkOptions{VersionHeader: "version"}
		at := func(key, version string) inbox.Record {
			return inbox.Record{Topic: "stock", Key: []byte(key), Headers: []inbox.Header{{Name: "version", Value: []byte(version)}}}
		}
		for _, c := range []struct {
			group, key, version string
			fresh               bool
		}{
			{"search", "sku-1", "5", true}, {"search", "sku-1", "5", false}, {"search", "sku-1", "4", false},
			{"search", "sku-1", "6", true}, {"search", "sku-1", "5", false}, {"search", "sku-2", "1", true},
			{"search", "SKU-1", "1", true}, {"points", "sku-1", "1", true}, {"search", "", "0", true}, {"search", "", "0", false},
			{"search", "low", fmt.Sprint(math.MinInt64), true}, {"search", "low", fmt.Sprint(math.MaxInt64), true},
			{"search", "low", fmt.Sprint(math.MaxInt64), false},
		} {
			fresh, err := apply(b.DB, c.group, byHeader, at(c.key, c.version))
			require.NoError(t, err)
			require.Equal(t, c.fresh, fresh, "%v", c)
		}
		require.EqualValues(t, 6, one[int64](t, b, "SELECT version FROM inbox_watermarks WHERE consumer_group = 'search' AND record_key = 'sku-1'"))

		// By offset: each partition has versions of its own.
		for _, c := range []struct {
			partition int32
			offset    int64
			fresh     bool
		}{{0, 0, true}, {0, 0, false}, {1, 0, true}, {0, 7, true}, {0, 6, false}, {1, 7, true}} {
			fresh, err := apply(b.DB, "search", inbox.WatermarkOptions{}, inbox.Record{Topic: "stock", Key: []byte("k"), Partition: c.partition, Offset: c.offset})
			require.NoError(t, err)
			require.Equal(t, c.fresh, fresh, "%v", c)
		}
		// By a path, across two topics.
		byPath := inbox.WatermarkOptions{VersionPath: "meta.v", Stream: "stock-state"}
		for _, c := range []struct {
			topic, value string
			fresh        bool
		}{{"a", `{"meta":{"v":2}}`, true}, {"b", `{"meta":{"v":"2"}}`, false}, {"b", `{"meta":{"v":3}}`, true}} {
			fresh, err := apply(b.DB, "search", byPath, inbox.Record{Topic: c.topic, Key: []byte("k"), Value: []byte(c.value)})
			require.NoError(t, err)
			require.Equal(t, c.fresh, fresh, "%v", c)
		}
		for _, bad := range []inbox.Record{at("k", ""), at("k", "1.5"), at("k", "9223372036854775808"), {Headers: at("k", "1").Headers}} {
			_, err := apply(b.DB, "search", byHeader, bad)
			require.ErrorIs(t, err, inbox.ErrVersion)
			require.True(t, inbox.Refused(err))
		}
		if b.dialect == outbox.MySQL || b.dialect == outbox.MariaDB {
			db := b.open(t, url.Values{"clientFoundRows": {"true"}, "interpolateParams": {"true"}})
			for _, want := range []bool{true, false, false} {
				fresh, err := apply(db, "found rows", byHeader, at("k", "1"))
				require.NoError(t, err)
				require.Equal(t, want, fresh)
			}
		}
		b.exec(t, "DROP TABLE inbox_watermarks")
		require.ErrorContains(t, inbox.NewWatermark(b.dialect, "search", byHeader).Check(t.Context(), b.DB), "inbox_watermarks")
	})
}

// TestWatermark_Concurrently hands the versions of a few keys out of order to several consumers. A state is
// never replaced by an older one, and ends as the newest.
func TestWatermark_Concurrently(t *testing.T) {
	t.Parallel()
	onEvery(t, func(t *testing.T, b *base) {
		if b.dialect == outbox.SQLite {
			b.DB = b.open(t, url.Values{"_txlock": {"immediate"}})
		}
		b.apply(t).exec(t, "CREATE TABLE state (k INT NOT NULL PRIMARY KEY, v INT NOT NULL, older INT NOT NULL)",
			"INSERT INTO state VALUES (0, 0, 0), (1, 0, 0), (2, 0, 0)")
		mark := inbox.NewWatermark(b.dialect, "search", inbox.WatermarkOptions{})
		const versions = 30
		var wait sync.WaitGroup
		for range 4 {
			wait.Go(func() {
				for _, n := range rand.Perm(3 * versions) {
					key, version := n%3, 1+n/3
					r := inbox.Record{Topic: "stock", Key: fmt.Appendf(nil, "k-%d", key), Offset: int64(version)}
					for {
						err := applyState(t.Context(), b, mark, r, fmt.Sprintf(
							"UPDATE state SET older = older + CASE WHEN v >= %d THEN 1 ELSE 0 END, v = %d WHERE k = %d", version, version, key))
						if err != nil && retriable(err) && b.dialect != outbox.Postgres {
							continue
						}
						if err != nil {
							t.Errorf("apply: %v", err)
							return
						}
						break
					}
				}
			})
		}
		wait.Wait()
		require.Equal(t, 3*versions, one[int](t, b, "SELECT sum(v) FROM state"))
		require.Zero(t, one[int](t, b, "SELECT sum(older) FROM state"), "an older state replaced a newer one")
	})
}

func applyState(ctx context.Context, b *base, fence inbox.Fence, r inbox.Record, statement string) error {
	tx, err := b.BeginTx(ctx, nil)
	if err != nil {
		return err
	}
	defer func() { _ = tx.Rollback() }()
	_, err = fence.Apply(ctx, tx, r, func(ctx context.Context) error {
		_, err := tx.ExecContext(ctx, statement)
		return err
	})
	if err != nil {
		return err
	}
	return tx.Commit()
}
