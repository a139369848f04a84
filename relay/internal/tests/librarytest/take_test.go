package librarytest

import (
	"context"
	"database/sql"
	"fmt"
	"net/url"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/postrider/postrider/inbox"
	"github.com/postrider/postrider/outbox"
)

func records(ids ...string) []inbox.Record {
	all := make([]inbox.Record, len(ids))
	for i, id := range ids {
		all[i].EventID = id
	}
	return all
}

// onlyExec hides what else a *sql.Tx can do.
type onlyExec struct{ outbox.Tx }

func TestInbox_Take(t *testing.T) {
	t.Parallel()
	onEvery(t, func(t *testing.T, b *base) {
		b.apply(t)
		box := inbox.New(b.dialect, "inventory", inbox.Options{})
		odd := []string{`a"b`, `a\b`, "a,b", "{a}", "NULL", "null", "a'b", " a", "😀", "?", "$1"}
		b.inTx(t, func(ctx context.Context, tx *sql.Tx) {
			fresh, err := box.Take(ctx, tx, records(append([]string{"e-2", "e-1", "e-2"}, odd...)...))
			require.NoError(t, err)
			require.Equal(t, []bool{true, true, false}, fresh[:3])
			require.NotContains(t, fresh[3:], false)
		})
		require.Equal(t, 2+len(odd), one[int](t, b, "SELECT count(*) FROM inbox_events WHERE consumer_group = 'inventory'"))
		for _, id := range odd {
			require.Equal(t, 1, one[int](t, b, "SELECT count(*) FROM inbox_events WHERE event_id = "+b.arg(1), id), id)
		}
		for name, as := range map[string]func(*sql.Tx) outbox.Tx{
			"with queries": func(tx *sql.Tx) outbox.Tx { return tx }, "without": func(tx *sql.Tx) outbox.Tx { return onlyExec{tx} },
		} {
			b.inTx(t, func(ctx context.Context, tx *sql.Tx) {
				fresh, err := box.Take(ctx, as(tx), records("e-1", "e-3 "+name, "e-2", "E-1", "e-3 "+name, "e-1"))
				require.NoError(t, err)
				require.Equal(t, []bool{false, true, false, false, false}, append(fresh[:3:3], fresh[4:]...), name)
				fresh, err = box.Take(ctx, as(tx), nil)
				require.NoError(t, err)
				require.Empty(t, fresh)
			})
		}
		// More than a statement takes.
		many := make([]string, 2500)
		for i := range many {
			many[i] = fmt.Sprintf("many-%d", i)
		}
		for _, want := range []bool{true, false} {
			b.inTx(t, func(ctx context.Context, tx *sql.Tx) {
				if !want && (b.dialect == outbox.MySQL || b.dialect == outbox.MariaDB) {
					many = many[:50] // each is a statement
				}
				fresh, err := box.Take(ctx, tx, records(many...))
				require.NoError(t, err)
				require.NotContains(t, fresh, !want)
			})
		}
		// A bad id is named by its place, and nothing is noted.
		b.inTx(t, func(ctx context.Context, tx *sql.Tx) {
			_, err := box.Take(ctx, tx, records("f-1", strings.Repeat("x", 256)))
			require.ErrorIs(t, err, inbox.ErrEventID)
			require.ErrorContains(t, err, "record 1 has 256 characters")
		})
		require.Zero(t, one[int](t, b, "SELECT count(*) FROM inbox_events WHERE event_id = 'f-1'"))
	})
}

// TestInbox_Take_Concurrently gives the same events, in different orders, to several consumers at once: each
// is new to one of them, and they do not lock each other out.
func TestInbox_Take_Concurrently(t *testing.T) {
	t.Parallel()
	onEvery(t, func(t *testing.T, b *base) {
		if b.dialect == outbox.SQLite {
			b.DB = b.open(t, url.Values{"_txlock": {"immediate"}})
		}
		b.apply(t)
		box := inbox.New(b.dialect, "inventory", inbox.Options{})
		ids := make([]string, 40)
		for i := range ids {
			ids[i] = fmt.Sprintf("e-%02d", i)
		}
		var mu sync.Mutex
		times := map[string]int{}
		var wait sync.WaitGroup
		for n := range 6 {
			mine := slices.Clone(ids)
			if n%2 == 1 {
				slices.Reverse(mine)
			}
			wait.Go(func() {
				for {
					fresh, err := takeAndCommit(t.Context(), b, box, mine)
					if err != nil && retriable(err) && b.dialect != outbox.Postgres {
						continue
					}
					if err != nil {
						t.Errorf("take: %v", err)
						return
					}
					mu.Lock()
					defer mu.Unlock()
					for i, id := range mine {
						if fresh[i] {
							times[id]++
						}
					}
					return
				}
			})
		}
		wait.Wait()
		for _, id := range ids {
			require.Equal(t, 1, times[id], id)
		}
	})
}

func takeAndCommit(ctx context.Context, b *base, box *inbox.Inbox, ids []string) ([]bool, error) {
	tx, err := b.BeginTx(ctx, nil)
	if err != nil {
		return nil, err
	}
	defer func() { _ = tx.Rollback() }()
	fresh, err := box.Take(ctx, tx, records(ids...))
	if err != nil {
		return nil, err
	}
	return fresh, tx.Commit()
}

// TestInbox_Take_ArticleTables: the mapped tables take batches too.
func TestInbox_Take_ArticleTables(t *testing.T) {
	t.Parallel()
	on(t, func(t *testing.T, b *base) {
		b.exec(t, `CREATE TABLE processed_events (event_id VARCHAR(64) PRIMARY KEY, consumer_group VARCHAR(128) NOT NULL,
			processed_at TIMESTAMP NOT NULL DEFAULT NOW())`)
		box := inbox.New(b.dialect, "inventory", inbox.ArticlePostgres())
		for _, want := range [][]bool{{true, true}, {false, false}} {
			b.inTx(t, func(ctx context.Context, tx *sql.Tx) {
				fresh, err := box.Take(ctx, tx, records("e-1", "e-2"))
				require.NoError(t, err)
				require.Equal(t, want, fresh)
			})
		}
		tx, err := b.BeginTx(t.Context(), nil)
		require.NoError(t, err)
		defer func() { _ = tx.Rollback() }()
		_, err = inbox.New(b.dialect, "points", inbox.ArticlePostgres()).Take(t.Context(), tx, records("e-2", "e-3"))
		require.ErrorIs(t, err, inbox.ErrForeignGroup)
	}, outbox.Postgres)
	on(t, func(t *testing.T, b *base) {
		b.exec(t, `CREATE TABLE consumed_event (id BIGINT PRIMARY KEY AUTO_INCREMENT, event_id VARCHAR(64) NOT NULL,
			consumer_name VARCHAR(128) NOT NULL, consumed_at DATETIME NOT NULL, UNIQUE KEY uk_event_consumer (event_id, consumer_name))`)
		box := inbox.New(b.dialect, "inventory", inbox.ArticleMySQL())
		for _, want := range [][]bool{{true, true}, {false, false}} {
			b.inTx(t, func(ctx context.Context, tx *sql.Tx) {
				fresh, err := box.Take(ctx, tx, records("e-1", "e-2"))
				require.NoError(t, err)
				require.Equal(t, want, fresh)
			})
		}
	}, outbox.MySQL, outbox.MariaDB)
}
