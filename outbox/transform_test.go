package outbox

import (
	"errors"
	"fmt"
	"slices"
	"testing"
)

func stamp(id, eventType string, payload []byte) ([]byte, error) {
	return fmt.Appendf(nil, "%s %s %s", id, eventType, payload), nil
}

func TestTransforms_RunInOrderWithTheStoredID(t *testing.T) {
	t.Parallel()
	quote := func(_, _ string, payload []byte) ([]byte, error) { return fmt.Appendf(nil, "<%s>", payload), nil }
	for name, c := range map[string]struct {
		id      string
		options Options
	}{
		"generated":  {"", Options{}},
		"normalized": {"0198C5E2-AAAA-7BBB-8CCC-DDDDEEEEFFFF", Options{EventIDType: UUID}},
		"omitted":    {"e-1", Options{Columns: Columns{EventID: Omit}}},
	} {
		c.options.PayloadType, c.options.Transforms = Text, []Transform{stamp, quote}
		var tx recorder
		if err := New(Postgres, c.options).Write(t.Context(), &tx, order(c.id)); err != nil {
			t.Fatal(name, err)
		}
		stored := tx.args[0][0]
		if name == "omitted" {
			stored = ""
		}
		if want := fmt.Sprintf(`<%s OrderCreated {"a":1}>`, stored); !slices.Contains(tx.args[0], any(want)) {
			t.Errorf("%s: arguments %q lack %s", name, tx.args[0], want)
		}
	}
}

func TestTransforms_RejectionSendsNothing(t *testing.T) {
	t.Parallel()
	rejected := errors.New("rejected")
	w := New(SQLite, Options{Transforms: []Transform{func(id, _ string, payload []byte) ([]byte, error) {
		if id == "e-2" {
			return nil, rejected
		}
		return payload, nil
	}}})
	var tx recorder
	err := w.Write(t.Context(), &tx, order("e-1"), order("e-2"))
	var invalid *ValidationError
	if !errors.Is(err, rejected) || !errors.As(err, &invalid) || invalid.Index != 1 || len(tx.queries) > 0 {
		t.Errorf("got %v after %d statements", err, len(tx.queries))
	}
	if New(SQLite, Options{Transforms: []Transform{nil}}).Err() == nil {
		t.Error("a nil transform was accepted")
	}
}
