package table

import (
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/postrider/postrider/outbox"
	"github.com/postrider/postrider/relay/internal/event"
)

var (
	statusColumns = event.Columns{ID: "id", EventID: "event_id", MessageKey: "k", Payload: "payload", Status: "status",
		RetryCount: "tries", NextRetryAt: "next_at", LastError: "error"}
	distinctStates = event.States{New: "NEW", Sending: "SENDING", Sent: "SENT", Failed: "FAILED", Dead: "DEAD"}
)

const statusDDL = `CREATE TABLE box (id {serial}, event_id VARCHAR(64), k VARCHAR(64), payload TEXT, status VARCHAR(16),
	tries INT NOT NULL DEFAULT 0, next_at {time}, error VARCHAR(200))`

func (d *database) openPlain(table event.Table) *Store {
	s, err := Open(d.t.Context(), Drivers.Connect, d.options(table))
	require.NoError(d.t, err)
	d.t.Cleanup(func() { _ = s.Close() })
	return s
}

// storedRow is a row as SQL values, and the state that it is in.
type storedRow struct {
	status, tries, next, lastError string
	want                           event.State
}

const (
	past   = "'2001-01-01 00:00:00'"
	future = "'2037-01-01 00:00:00'"
)

// stateMatrix returns each combination of a status, a retry count, a retry time and an error.
func stateMatrix(states event.States) (rows []storedRow) {
	for _, status := range []string{states.New, "FAILED", states.Sending, states.Sent, states.Dead, "other"} {
		for _, tries := range []string{"0", "2"} {
			for _, next := range []string{"NULL", past, future} {
				for _, lastError := range []string{"NULL", "'timeout'", "'discarded: by hand'", "'Discarded: by hand'"} {
					row := storedRow{"'" + status + "'", tries, next, lastError, event.State(status)}
					switch {
					case status == "other", status == "FAILED" && states.Failed == states.New:
						row.want = event.StateUnknown
					case status == states.Dead && strings.Contains(lastError, "by hand"):
						row.want = event.StateDiscarded
					case status == states.Failed && status == states.New && next != "NULL" && (tries != "0" || lastError != "NULL"):
						row.want = event.StateFailed
					}
					rows = append(rows, row)
				}
			}
		}
	}
	return rows
}

func TestStates_RelayAndCommandsAgreeOnEveryRow(t *testing.T) {
	failedIsNew := distinctStates
	failedIsNew.Failed = failedIsNew.New
	for name, states := range map[string]event.States{"distinct": distinctStates, "failed is new": failedIsNew} {
		t.Run(name, func(t *testing.T) {
			eachServer(t, servers, func(t *testing.T, d *database) {
				var values []string
				var ids []event.RowID
				want := map[event.State][]event.RowID{}
				for i, row := range stateMatrix(states) {
					values = append(values, fmt.Sprintf("('e%d', 'k%[1]d', '{}', %s, %s, %s, %s)", i, row.status, row.tries, row.next, row.lastError))
					ids = append(ids, event.RowID(fmt.Sprint(i+1)))
					want[row.want] = append(want[row.want], ids[i])
				}
				d.exec(statusDDL, "INSERT INTO box (event_id, k, payload, status, tries, next_at, error) VALUES "+strings.Join(values, ", "))
				s := d.openPlain(event.Table{Columns: statusColumns, States: states})

				for state, rows := range want {
					listed, err := s.List(t.Context(), event.Filter{States: []event.State{state}, Limit: len(ids)})
					require.NoError(t, err)
					require.ElementsMatch(t, rows, each(listed, func(r event.EventRow) event.RowID { return r.Row }), state)
				}
				doubts, err := s.Doubts(t.Context(), len(ids))
				require.NoError(t, err)
				blocking := map[event.State][]event.RowID{}
				for _, d := range doubts {
					blocking[d.State] = append(blocking[d.State], d.Row)
				}
				require.Equal(t, only(want, event.StateFailed, event.StateSending, event.StateDead), blocking)

				still, err := s.StillBlocking(t.Context(), ids)
				require.NoError(t, err)
				require.Equal(t, each(doubts, func(d event.Doubt) event.RowID { return d.Row }), still)

				rows, err := s.Unsettled(t.Context(), ids)
				require.NoError(t, err)
				unsettled := map[event.State][]event.RowID{}
				for _, r := range rows {
					unsettled[r.State] = append(unsettled[r.State], r.Row)
				}
				require.Equal(t, only(want, event.StateNew, event.StateFailed, event.StateSending, event.StateDead), unsettled)
			})
		})
	}
}

// Without a status of its own, a failure shows only in a mapped table's retry count: the companion has the others.
func TestStates_MappedTableShowsTheStateOfEveryRow(t *testing.T) {
	failedIsNew := distinctStates
	failedIsNew.Failed = failedIsNew.New
	for name, states := range map[string]event.States{"distinct": distinctStates, "failed is new": failedIsNew} {
		t.Run(name, func(t *testing.T) {
			eachServer(t, servers, func(t *testing.T, d *database) {
				var values []string
				want := map[event.State][]event.RowID{}
				for i, row := range stateMatrix(states) {
					values = append(values, fmt.Sprintf("('e%d', 'k%[1]d', '{}', %s, %s, %s, %s)", i, row.status, row.tries, row.next, row.lastError))
					if row.status == "'NEW'" {
						if row.want = event.StateNew; states.Failed == states.New && row.tries != "0" {
							row.want = event.StateFailed
						}
					}
					want[row.want] = append(want[row.want], event.RowID(fmt.Sprint(i+1)))
				}
				d.exec(statusDDL, "INSERT INTO box (event_id, k, payload, status, tries, next_at, error) VALUES "+strings.Join(values, ", "))
				s := d.open(event.Table{Columns: statusColumns, States: states})
				for state, rows := range want {
					listed, err := s.List(t.Context(), event.Filter{States: []event.State{state}, Limit: len(values)})
					require.NoError(t, err)
					require.ElementsMatch(t, rows, each(listed, func(r event.EventRow) event.RowID { return r.Row }), state)
				}
			})
		})
	}
}

func each[T, U any](items []T, f func(T) U) (out []U) {
	for _, item := range items {
		out = append(out, f(item))
	}
	return out
}

func only(rows map[event.State][]event.RowID, states ...event.State) map[event.State][]event.RowID {
	kept := map[event.State][]event.RowID{}
	for _, state := range states {
		kept[state] = rows[state]
	}
	return kept
}

// eachLayout runs f with the function that opens a table in each layout, on every database.
func eachLayout(t *testing.T, f func(t *testing.T, d *database, open func(event.Table) *Store)) {
	t.Run("plain", func(t *testing.T) { eachServer(t, servers, func(t *testing.T, d *database) { f(t, d, d.openPlain) }) })
	t.Run("mapped", func(t *testing.T) { eachServer(t, servers, func(t *testing.T, d *database) { f(t, d, d.open) }) })
}

func TestStates_DiscardNoteInAnyCaseReleasesTheKey(t *testing.T) {
	eachLayout(t, func(t *testing.T, d *database, open func(event.Table) *Store) {
		d.exec(statusDDL, "INSERT INTO box (payload, k, status, error) VALUES ('{}', 'a', 'DEAD', 'Discarded: by hand'), ('{}', 'b', 'DEAD', 'too large')")
		still, err := open(event.Table{Columns: statusColumns, States: distinctStates}).StillBlocking(t.Context(), []event.RowID{"1", "2"})
		require.NoError(t, err)
		require.Equal(t, []event.RowID{"2"}, still)
	})
}

func TestUnsettled_FindsARowWithoutAnEventID(t *testing.T) {
	eachLayout(t, func(t *testing.T, d *database, open func(event.Table) *Store) {
		d.exec(statusDDL, "INSERT INTO box (payload, status) VALUES ('{}', 'NEW')")
		rows, err := open(event.Table{Columns: statusColumns, States: distinctStates}).Unsettled(t.Context(), []event.RowID{"1"})
		require.NoError(t, err)
		require.Equal(t, []event.UnsettledRow{{Row: "1", State: event.StateNew}}, rows)
	})
}

func TestOpen_AcceptsNarrowReceiptsAndColumnsInAnotherCase(t *testing.T) {
	eachLayout(t, func(t *testing.T, d *database, open func(event.Table) *Store) {
		d.exec(strings.Replace(statusDDL, "payload TEXT", d.pick(`"Payload"`, "Payload", "Payload")+d.pick(" XML", " DOUBLE", " TEXT")+", k_offset INT", 1), "INSERT INTO box VALUES (1, 'a', 'k', '5', NULL, 'NEW', 0, NULL, NULL)")
		columns := statusColumns
		columns.KafkaOffset = "k_offset"
		require.Equal(t, []string{"a"}, drain(t, open(event.Table{Columns: columns, States: distinctStates})))
		require.Equal(t, 1, d.count("box WHERE status = 'SENT' AND k_offset IS NOT NULL"))
	})
}

func TestSettle_RetryCountStopsAtItsColumnsLimit(t *testing.T) {
	eachLayout(t, func(t *testing.T, d *database, open func(event.Table) *Store) {
		limit := d.pick("32767", "127", "127")
		d.exec(strings.Replace(statusDDL, "tries INT", "tries "+d.pick("SMALLINT", "TINYINT", "TINYINT"), 1),
			"INSERT INTO box (event_id, payload, status, tries) VALUES ('a', '{}', 'NEW', "+limit+")")
		s := open(event.Table{Columns: statusColumns, States: distinctStates})
		outs := outcomes(event.StateDead, fetch(t, s, event.Fetch{Limit: 1}).Events...)
		outs[0].Attempt = true
		lost, err := s.Settle(t.Context(), outs)
		require.NoError(t, err)
		require.Empty(t, lost)
		require.Equal(t, 1, d.count("box WHERE status = 'DEAD' AND tries >= "+limit))
	})
}

// Without updated_at, a claim is stamped in next_retry_at.
func TestRelease_LeavesNoTimeThatLooksLikeASchedule(t *testing.T) {
	eachServer(t, servers, func(t *testing.T, d *database) {
		d.exec(statusDDL, "ALTER TABLE box ADD created {time}", "INSERT INTO box (event_id, k, payload, status, created) VALUES ('e1', 'k', '{}', 'NEW', "+past+")")
		o := d.options(event.Table{Columns: statusColumns, States: distinctStates})
		o.Claim, o.Table.Columns.CreatedAt = event.ClaimRows, "created"
		s, err := Open(t.Context(), Drivers.Connect, o)
		require.NoError(t, err)
		t.Cleanup(func() { _ = s.Close() })
		e := fetch(t, s, event.Fetch{Limit: 1}).Events[0]
		require.Equal(t, 1, d.count("box WHERE next_at > created"))
		lost, err := s.Settle(t.Context(), []event.Outcome{{Row: e.Row, EventID: e.ID, From: e.State, Claim: e.Claim, State: event.StateNew}})
		require.NoError(t, err)
		require.Empty(t, lost)
		require.Equal(t, 1, d.count("box WHERE status = 'NEW' AND next_at IS NULL"))
	})
}

func TestMapped_DistantFailedRowHoldsItsKeyAndAScheduledOneDoesNot(t *testing.T) {
	eachServer(t, servers, func(t *testing.T, d *database) {
		rows := []string{"'a1', 'a', 'FAILED', " + future, "'b1', 'b', 'NEW', " + future, "'a2', 'a', 'NEW', NULL", "'b2', 'b', 'NEW', NULL", "'c1', 'c', 'NEW', " + past}
		d.exec(statusDDL, "ALTER TABLE box ADD created {time}",
			"INSERT INTO box (event_id, k, status, next_at) VALUES ("+strings.Join(rows, "), (")+")", "UPDATE box SET payload = '{}', created = "+past)
		table := event.Table{Columns: statusColumns, States: distinctStates}
		table.Columns.CreatedAt = "created"
		s := d.open(table)
		if index := s.SQL().ScheduleIndex.String(); d.Engine != outbox.SQLite {
			d.exec(index)
			require.Empty(t, d.open(table).SQL().ScheduleIndex.String())
		}
		require.Equal(t, []string{"b2", "c1"}, drain(t, s))
	})
}
