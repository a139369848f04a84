package outbox

import (
	"errors"
	"strings"
	"testing"
	"time"
)

func scheduledOrder(id string, at time.Time) Event {
	e := order(id)
	e.NotBefore = at
	return e
}

func TestNotBefore_IsRoundedUpInTheColumnsZone(t *testing.T) {
	t.Parallel()
	at := time.Date(2037, 1, 2, 11, 4, 5, 1, time.FixedZone("", 8*3600))
	newYork, err := time.LoadLocation("America/New_York")
	if err != nil {
		t.Skip(err)
	}
	named := Options{Columns: Columns{NextRetryAt: "send_at"}}
	zoned := Options{Columns: named.Columns, TimeZone: newYork}
	for _, c := range []struct {
		dialect    Dialect
		options    Options
		at         time.Time
		expr, want string
	}{
		{Postgres, Options{}, at, "$9::timestamptz)", "2037-01-02 03:04:05.000001+00:00"},
		{MariaDB, Options{}, at, " ?)", "2037-01-02 03:04:05.000001"},
		{SQLite, Options{}, at, " ?)", "2037-01-02T03:04:05.001Z"},
		{MySQL, named, at, "@@session.time_zone) AS CHAR))", "2037-01-02 03:04:06"},
		{MySQL, zoned, at, " ?)", "2037-01-01 22:04:06"},
		{Postgres, zoned, at, " $9)", "2037-01-01 22:04:06-05:00"},
		// The second 01:30 of that night would be taken for the first.
		{MySQL, zoned, time.Date(2036, 11, 2, 6, 30, 0, 0, time.UTC), " ?)", "2036-11-02 02:00:00"},
	} {
		var tx recorder
		if err := New(c.dialect, c.options).Write(t.Context(), &tx, scheduledOrder("e1", c.at)); err != nil {
			t.Fatal(err)
		}
		if got := tx.args[0][len(tx.args[0])-1]; got != c.want || !strings.HasSuffix(tx.queries[0], c.expr) {
			t.Errorf("%s: bound %q, want %q in %s", c.dialect, got, c.want, tx.queries[0])
		}
	}
}

func TestNotBefore_OtherEventsKeepTheirStatementAndOrder(t *testing.T) {
	t.Parallel()
	var tx recorder
	w, later := New(SQLite, Options{Set: map[string]string{"next_retry_at": "unixepoch()"}}), time.Now().Add(time.Hour)
	err := w.Write(t.Context(), &tx, order("e1"), scheduledOrder("e2", time.Unix(0, 0)), scheduledOrder("e3", later), scheduledOrder("e4", later), order("e5"))
	if err != nil || len(tx.queries) != 3 {
		t.Fatal(err, tx.queries)
	}
	for i, first := range []string{"e1", "e3", "e5"} {
		query := tx.queries[i]
		if tx.args[i][0] != first || strings.Count(query, "next_retry_at") != 1 || strings.Contains(query, "unixepoch()") == (first == "e3") {
			t.Errorf("statement %d: %s %v", i, query, tx.args[i])
		}
	}
	if err := New(SQLite, Options{}).Write(t.Context(), &tx, order("e6")); err != nil || strings.Contains(tx.queries[3], "next_retry_at") {
		t.Error(err, tx.queries[3])
	}
}

func TestNotBefore_TableThatCannotHoldItIsAnError(t *testing.T) {
	t.Parallel()
	for want, c := range map[string]struct {
		dialect Dialect
		options Options
		year    int
	}{
		"Options.Columns.NextRetryAt": {Postgres, Debezium(), 2100},
		"use an earlier time":         {SQLite, Options{}, 9999},
		"Options.TimeZone":            {MySQL, Options{Columns: Columns{NextRetryAt: "send_at"}}, 2039},
	} {
		var tx recorder
		var invalid *ValidationError
		err := New(c.dialect, c.options).Write(t.Context(), &tx, scheduledOrder("", time.Date(c.year, 6, 1, 0, 0, 0, 0, time.UTC)))
		if !errors.As(err, &invalid) || invalid.Field != "NotBefore" || !strings.Contains(invalid.Fix, want) || len(tx.queries) > 0 {
			t.Errorf("%s: %v", want, err)
		}
	}
	tx := recorder{err: errors.New("table outbox_events has no column named next_retry_at")}
	err := New(SQLite, Options{}).Write(t.Context(), &tx, scheduledOrder("e1", time.Now().Add(time.Hour)))
	if !errors.Is(err, tx.err) || !strings.Contains(err.Error(), "Options.Columns.NextRetryAt") {
		t.Error(err)
	}
}
