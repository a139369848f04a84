package engine

import (
	"context"
	"errors"
	"log/slog"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/postrider/postrider/relay/internal/event"
	"github.com/postrider/postrider/relay/internal/tests/relaytest"
)

// interruptedStore rejects any batch with row 2, and is unavailable the first time that row comes alone.
type interruptedStore struct {
	event.Store
	interrupted bool
	attempts    int // counted for row 1
}

func (s *interruptedStore) Settle(_ context.Context, outs []event.Outcome) ([]event.RowID, error) {
	switch last := outs[len(outs)-1]; {
	case last.Row == "2" && len(outs) == 1 && !s.interrupted:
		s.interrupted = true
		return nil, errors.New("connection reset")
	case last.Row == "2":
		return nil, &event.RejectedError{Err: event.ErrNoEffect}
	case last.Attempt:
		s.attempts++
	}
	return nil, nil
}

func TestRejectedMark_OutageDuringIsolationUsesNoAttempt(t *testing.T) {
	t.Parallel()
	store := &interruptedStore{Store: relaytest.NewFakeDB().Open(relaytest.FakeStoreOptions{})}
	s := &settler{store: store, owner: &owner{}, status: &status{}, log: slog.New(slog.DiscardHandler)}
	var w markWrite
	for _, row := range []event.RowID{"1", "2"} {
		out := event.Outcome{Row: row, From: event.StateFailed, State: event.StateFailed, Attempt: true}
		w.batch = append(w.batch, pendingMark{event: &tracked{Event: &event.Event{Row: row}}, out: out})
	}
	result, err := s.write(t.Context(), &w)
	require.NoError(t, err)
	require.Contains(t, result.rejected, event.RowID("2"))
	require.Equal(t, 1, store.attempts)
}
