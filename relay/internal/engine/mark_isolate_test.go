package relay

import (
	"context"
	"errors"
	"log/slog"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/postrider/postrider/relay/internal/event/markerr"
)

// interruptedStore rejects any batch with row 2, and is unavailable the first time that row comes alone.
type interruptedStore struct {
	Store
	interrupted bool
	attempts    int // counted for row 1
}

func (s *interruptedStore) Settle(_ context.Context, outs []Outcome) ([]RowID, error) {
	switch last := outs[len(outs)-1]; {
	case last.Row == "2" && len(outs) == 1 && !s.interrupted:
		s.interrupted = true
		return nil, errors.New("connection reset")
	case last.Row == "2":
		return nil, &markerr.RejectedError{Err: markerr.ErrNoEffect}
	case last.Attempt:
		s.attempts++
	}
	return nil, nil
}

func TestRejectedMark_OutageDuringIsolationUsesNoAttempt(t *testing.T) {
	t.Parallel()
	store := &interruptedStore{}
	s := &settler{store: resolveStore(store), owner: &owner{}, status: &status{}, log: slog.New(slog.DiscardHandler)}
	var w markWrite
	for _, row := range []RowID{"1", "2"} {
		out := Outcome{Row: row, From: StateFailed, State: StateFailed, Attempt: true}
		w.batch = append(w.batch, pendingMark{event: &tracked{Event: &Event{Row: row}}, out: out})
	}
	result, err := s.write(t.Context(), &w)
	require.NoError(t, err)
	require.Contains(t, result.rejected, RowID("2"))
	require.Equal(t, 1, store.attempts)
}
