package followup_test

import (
	"database/sql"
	"encoding/json"
	"os"
	"testing"

	"github.com/postrider/postrider/internal/base/followup"
	"github.com/postrider/postrider/outbox"
)

func TestCases_HoldAsInTheOtherLibraries(t *testing.T) {
	var cases struct {
		IDs []struct {
			Name, Group, Cause string
			Events             []map[string]string
		}
		Payloads []struct {
			Name            string
			Written, Stored *string
			Same            bool
		}
	}
	text, err := os.ReadFile("../../../sdk/follow-up-cases.json")
	if err == nil {
		err = json.Unmarshal(text, &cases)
	}
	if err != nil || len(cases.IDs) == 0 || len(cases.Payloads) == 0 {
		t.Fatalf("cannot read the cases: %v", err)
	}
	for _, c := range cases.IDs {
		cause := &followup.Cause{Group: c.Group, ID: c.Cause}
		for _, e := range c.Events {
			if id := cause.NextID(e["type"], e["aggregate_type"], e["aggregate_id"]); id != e["id"] {
				t.Errorf("%s: id %s, want %s", c.Name, id, e["id"])
			}
		}
	}
	orNil := func(text *string) []byte {
		if text == nil {
			return nil
		}
		return []byte(*text)
	}
	for _, c := range cases.Payloads {
		if followup.SamePayload(orNil(c.Written), orNil(c.Stored)) != c.Same {
			t.Errorf("%s: want same = %t", c.Name, c.Same)
		}
	}
}

func TestSamePayload_ComparesNumbersExactly(t *testing.T) {
	for pair, same := range map[[2]string]bool{
		{"0.05", "5E-2"}: true, {"-0", "0.0"}: true, {"1e999999999", "10e+999999998"}: true,
		{"-1", "1"}: false, {"10", "1"}: false, {"1", "[1]"}: false, {`"1"`, "1"}: false, {"null", "{}"}: false, {"\"\xff\"", "\"\xfe\""}: false,
	} {
		if followup.SamePayload([]byte(pair[0]), []byte(pair[1])) != same {
			t.Errorf("%q: want same = %t", pair, same)
		}
	}
}

func TestOf_FindsTheHandlersTransactionInAWrapperAndNoOther(t *testing.T) {
	type embedding struct{ *sql.Tx }
	type hiding struct {
		tx   outbox.Tx
		pool *sql.DB
	}
	handlers, other, cause := new(sql.Tx), new(sql.Tx), &followup.Cause{}
	release := followup.Bind(handlers, cause)
	for name, c := range map[string]struct {
		tx   any
		want *followup.Cause
	}{
		"itself": {handlers, cause}, "embedded": {&embedding{handlers}, cause}, "hidden": {hiding{embedding{handlers}, new(sql.DB)}, cause},
		"another": {other, nil}, "another, embedded": {embedding{other}, nil}, "an empty wrapper": {&hiding{}, nil},
		"one of two": {struct{ a, b *sql.Tx }{handlers, other}, nil},
	} {
		if got, _ := followup.Of(c.tx); got != c.want {
			t.Errorf("%s: cause %p, want %p", name, got, c.want)
		}
	}
	release()
	if got, _ := followup.Of(handlers); got != nil {
		t.Error("the cause has outlived its handler")
	}
}
