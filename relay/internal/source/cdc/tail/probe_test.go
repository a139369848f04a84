package tail

import (
	"context"
	"database/sql"
	"errors"
	"regexp"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/postrider/postrider/relay/internal/share"
	"github.com/postrider/postrider/relay/internal/source/db"
)

func TestProbe_WakesOnlyTheOutboxWithAnInsertAndLeavesOutABrokenTable(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var highest sync.Map
		query := func(_ context.Context, text string, _ ...any) ([]db.Row, error) {
			var row db.Row
			for _, table := range regexp.MustCompile(`\((\w+)\)`).FindAllStringSubmatch(text, -1) {
				id, exists := highest.Load(table[1])
				if !exists {
					return nil, errors.New("no such table")
				}
				row = append(row, sql.NullString{String: id.(string)})
			}
			return []db.Row{row}, nil
		}
		ctx, shared := t.Context(), new(share.Set)
		woken, ended := make(chan string, 10), make(chan error, 10)
		watch := func(name string) {
			go func() {
				ended <- Table{HighestID: name, Query: query, Shared: shared}.Watch(ctx, func() {}, func() { woken <- name })
			}()
			synctest.Wait()
		}
		for _, name := range []string{"a", "b"} {
			highest.Store(name, "1")
			watch(name)
		}
		highest.Store("b", "2")
		<-time.After(time.Minute)
		require.Len(t, woken, 1)
		require.Equal(t, "b", <-woken)

		highest.Delete("b")
		require.Error(t, <-ended)
		require.Error(t, <-ended, "both return to polling")
		watch("a")
		watch("b")
		require.Error(t, <-ended)
		highest.Store("a", "2")
		require.Equal(t, "a", <-woken)
		require.Empty(t, ended)
	})
}
