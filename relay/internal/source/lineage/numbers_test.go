package lineage

import (
	"context"
	"log/slog"
	"strconv"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/postrider/postrider/internal/base/diagnosis"
	"github.com/postrider/postrider/relay/internal/event"
	"github.com/postrider/postrider/relay/internal/source/db"
)

type numberedTable struct {
	*NumberGuard
	counter int64
	reads   int
}

func newNumberedTable(counter int64) *numberedTable {
	table := &numberedTable{counter: counter}
	table.NumberGuard = NewNumberGuard(NewSite("t", Options{EventIDPrefix: "shop:"}), "t", func(context.Context) (db.Counter, error) {
		table.reads++
		return db.Counter{Known: true, Reached: table.counter}, nil
	}, slog.New(slog.DiscardHandler))
	return table
}

func (n *numberedTable) publish(row int, payload string) error {
	e := &event.Event{ID: "shop:" + strconv.Itoa(row), Payload: []byte(payload)}
	err := n.Check(context.Background(), []*event.Event{e})
	if err == nil {
		n.Sent(e, event.Receipt{}, 0, 0)
	}
	return err
}

func TestNumberGuard_ReadsTheCounterOnlyForLowNumbers(t *testing.T) {
	table := newNumberedTable(100)
	for row := range 100 {
		require.NoError(t, table.publish(row+1, "a"))
	}
	require.Equal(t, 1, table.reads)
	require.NoError(t, table.publish(1, "a"), "a replay")

	table.counter = 1
	refusal := diagnosis.As(table.publish(1, "b"))
	require.NotNil(t, refusal)
	require.Equal(t, diagnosis.Conflict, refusal.Kind)
	require.Error(t, table.publish(101, "c"), "a refusal lasts")
}

func TestNumberGuard_NoticesNumbersThatHaveCaughtUp(t *testing.T) {
	table := newNumberedTable(5)
	require.NoError(t, table.publish(5, "a"))
	require.NoError(t, table.publish(5, "a"), "a repeat after a crash")
	require.ErrorContains(t, table.publish(5, "b"), "row 5 now holds another event")
}

func TestNumberGuard_AcceptsNumbersThatWritersChoose(t *testing.T) {
	table := newNumberedTable(0)
	require.NoError(t, table.publish(900, "a"))
	require.NoError(t, table.publish(7, "b"))
}
