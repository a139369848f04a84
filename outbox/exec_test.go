package outbox

import (
	"errors"
	"reflect"
	"strings"
	"testing"
)

func TestWriter_Exec_Statements(t *testing.T) {
	t.Parallel()
	const update = "UPDATE t SET a = $1"
	events := []Event{order("e-1")}
	bulk := Event{ID: "e-2", AggregateType: "Order", AggregateID: "o-71", Type: "OrderCreated", Payload: []byte(`"` + strings.Repeat("x", maxStatementBytes) + `"`)}
	for name, c := range map[string]struct {
		dialect Dialect
		query   string
		events  []Event
		want    []string // beginnings
	}{
		"postgres":      {Postgres, update, events, []string{`WITH postrider_events AS (INSERT INTO "outbox_events" (`}},
		"own with":      {Postgres, "WITH x AS (SELECT 1) " + update, events, []string{"WITH x", "INSERT"}},
		"call":          {Postgres, "CALL p($1)", events, []string{"CALL", "INSERT"}},
		"too many":      {Postgres, update, []Event{bulk, order("e-1")}, []string{"UPDATE", "INSERT", "INSERT"}},
		"without event": {Postgres, update, nil, []string{"UPDATE"}},
		"mysql":         {MySQL, update, events, []string{"UPDATE", "INSERT"}},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			tx := &recorder{}
			if _, err := New(c.dialect, Options{}).Exec(t.Context(), tx, c.events, c.query, 7); err != nil {
				t.Fatal(err)
			}
			if len(tx.queries) != len(c.want) {
				t.Fatalf("got %q", tx.queries)
			}
			for i, want := range c.want {
				if !strings.HasPrefix(tx.queries[i], want) {
					t.Errorf("statement %d: got %q, want %q ...", i, tx.queries[i], want)
				}
			}
			if tx.args[0][0] != 7 {
				t.Errorf("got arguments %v", tx.args[0])
			}
		})
	}
}

// TestWriter_Exec_ParametersFollow those of the statement, and the caller's slice is left alone.
func TestWriter_Exec_ParametersFollow(t *testing.T) {
	t.Parallel()
	tx := &recorder{}
	args := append(make([]any, 0, 20), 7, 8)
	if _, err := New(Postgres, Options{}).Exec(t.Context(), tx, []Event{order("e-1")}, "UPDATE t SET a = $1 WHERE b = $2", args...); err != nil {
		t.Fatal(err)
	}
	if !strings.HasSuffix(tx.queries[0], "VALUES ($3, $4, $5, $6, $7, $8, $9, $10)) UPDATE t SET a = $1 WHERE b = $2") {
		t.Errorf("got %s", tx.queries[0])
	}
	if want := []any{7, 8, "e-1", "Order", "o-71", "OrderCreated", nil, nil, `{"a":1}`, nil}; !reflect.DeepEqual(tx.args[0], want) {
		t.Errorf("got %v", tx.args[0])
	}
	if extra := args[:3]; extra[2] != nil {
		t.Errorf("the caller's slice got %v", extra[2])
	}
}

// TestWriter_Exec_ParametersAreBounded: those of the statement count too.
func TestWriter_Exec_ParametersAreBounded(t *testing.T) {
	t.Parallel()
	for free, want := range map[int]int{8: 1, 7: 2} {
		tx := &recorder{}
		if _, err := New(Postgres, Options{}).Exec(t.Context(), tx, []Event{order("e-1")}, "SELECT $1", make([]any, maxParams-free)...); err != nil {
			t.Fatal(err)
		}
		if len(tx.queries) != want {
			t.Errorf("with room for %d parameters: %d statements, want %d", free, len(tx.queries), want)
		}
	}
}

func TestWriter_Exec_NothingIsSentAfterAnError(t *testing.T) {
	t.Parallel()
	tx := &recorder{}
	for _, w := range []*Writer{New(Postgres, Options{Table: "a.b.c"}), New(Postgres, Options{}), New(MySQL, Options{})} {
		if _, err := w.Exec(t.Context(), tx, []Event{{}}, "UPDATE t SET a = 1"); err == nil {
			t.Error("an event without a type was taken")
		}
	}
	if _, err := New(Postgres, Options{}).Exec(t.Context(), nil, nil, "SELECT 1"); err == nil {
		t.Error("no transaction was taken")
	}
	if len(tx.queries) > 0 {
		t.Errorf("sent %q", tx.queries)
	}
	tx.err = errors.New("syntax")
	if _, err := New(MySQL, Options{}).Exec(t.Context(), tx, []Event{order("e-1")}, "UPDAT"); !errors.Is(err, tx.err) || len(tx.queries) != 1 {
		t.Errorf("got %v after %q", err, tx.queries)
	}
}
