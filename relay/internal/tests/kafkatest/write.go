package kafkatest

import (
	"context"
	"fmt"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/postrider/postrider/relay/internal/event"
	"github.com/postrider/postrider/relay/internal/source/cdc"
)

// Write collects the reports of one call of event.Writer.Write.
type Write struct {
	mu      sync.Mutex
	results map[int]event.Result
	twice   []int
	changed chan struct{}
}

// Begin calls Write, and returns when that does.
func Begin(ctx context.Context, s event.Writer, recs ...event.Record) *Write {
	p := &Write{results: map[int]event.Result{}, changed: make(chan struct{}, 1)}
	s.Write(ctx, recs, func(i int, r event.Result) {
		p.mu.Lock()
		defer p.mu.Unlock()
		if _, twice := p.results[i]; twice {
			p.twice = append(p.twice, i)
		}
		p.results[i] = r
		select {
		case p.changed <- struct{}{}:
		default:
		}
	})
	return p
}

// Reported counts the reports so far.
func (p *Write) Reported() int {
	p.mu.Lock()
	defer p.mu.Unlock()
	return len(p.results)
}

// Result returns the report for a record, or the zero value.
func (p *Write) Result(i int) event.Result {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.results[i]
}

// Await waits for n reports, and fails if a record was reported twice.
func (p *Write) Await(t require.TestingT, n int) {
	deadline := time.After(HangLimit)
	for p.Reported() < n {
		select {
		case <-p.changed:
		case <-deadline:
			require.FailNow(t, "records are not reported", "%d of %d", p.Reported(), n)
		}
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	require.Empty(t, p.twice, "reported twice")
}

// Send writes records and waits for all their reports.
func Send(t testing.TB, s event.Writer, recs ...event.Record) []event.Result {
	t.Helper()
	w := Begin(context.Background(), s, recs...)
	w.Await(t, len(recs))
	results := make([]event.Result, len(recs))
	for i := range recs {
		results[i] = w.Result(i)
	}
	return results
}

// SendNow is Send for a sink that must report every record before Write returns.
func SendNow(t testing.TB, s event.Writer, recs ...event.Record) []event.Result {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), 2*HangLimit)
	defer cancel()
	p := Begin(ctx, s, recs...)
	require.Equal(t, len(recs), p.Reported())
	require.Empty(t, p.twice)
	out := make([]event.Result, len(recs))
	for i := range recs {
		out[i] = p.Result(i)
	}
	return out
}

// Deliver resends records while they are reported as unavailable, and marks each once it is sent, as the engine does.
func Deliver(t *testing.T, s event.Writer, recs ...event.Record) {
	t.Helper()
	SendUntilAcked(t, s, recs, Mark)
}

// SendUntilAcked is Deliver, but leaves the marks to onSent. It calls that for each write that has sent any records.
func SendUntilAcked(t *testing.T, s event.Writer, recs []event.Record, onSent func([]event.Result)) {
	t.Helper()
	deadline := time.Now().Add(HangLimit)
	for len(recs) > 0 {
		require.True(t, time.Now().Before(deadline), "records are left")
		var again []event.Record
		var sent []event.Result
		for i, r := range SendNow(t, s, recs...) {
			if r.Failure == nil {
				sent = append(sent, r)
				continue
			}
			require.Equal(t, event.ClassUnavailable, r.Failure.Class, "%v", r.Failure)
			again = append(again, recs[i])
		}
		if len(sent) > 0 {
			onSent(sent)
		}
		recs = again
	}
}

// Mark tells the sink that the table shows these records as sent.
func Mark(rs []event.Result) {
	for _, r := range rs {
		if r.Marked != nil {
			r.Marked()
		}
	}
}

// RequireAcked expects no failure, and returns the results.
func RequireAcked(t testing.TB, rs []event.Result) []event.Result {
	t.Helper()
	for i, r := range rs {
		require.Nil(t, r.Failure, "record %d: %v", i, r.Failure)
	}
	return rs
}

// Record returns a record with a key and no row.
func Record(topic, key, value string) event.Record {
	return event.Record{Topic: topic, Key: []byte(key), Value: []byte(value)}
}

var rowNumber atomic.Int64

// Row returns a record of a new row in a lane.
func Row(topic, key, value string, lane int32) event.Record {
	r := Record(topic, key, value)
	r.Row, r.Event, r.Lane = event.RowID(fmt.Sprint(rowNumber.Add(1))), event.HashEvent(value), lane
	return r
}

// LongRowID does not fit the offset metadata, and so forces a progress record.
var LongRowID = event.RowID(strings.Repeat("r", 2*1024))

// Marking gives each record a row in one of three lanes, and marks it as soon as it is reported.
type Marking struct{ event.Writer }

// Write implements event.Writer.
func (m Marking) Write(ctx context.Context, recs []event.Record, report func(int, event.Result)) {
	for i := range recs {
		recs[i].Row, recs[i].Lane = event.RowID(strconv.Itoa(i)), int32(i%3)
	}
	m.Writer.Write(ctx, recs, func(i int, r event.Result) {
		marked := r.Marked
		r.Marked = nil
		report(i, r)
		if marked != nil {
			marked()
		}
	})
}

// CloseLater closes a sink with the test, without waiting long for records in flight.
func CloseLater(t testing.TB, s event.Writer) {
	t.Cleanup(func() {
		ctx, cancel := context.WithTimeout(context.Background(), 100*time.Millisecond)
		defer cancel()
		_ = s.Close(ctx)
	})
}

// CommitThroughOutages commits n as both the value of key k0 and the checkpoint, and retries until that succeeds.
func CommitThroughOutages(t *testing.T, term cdc.Term, topic string, n int) {
	for deadline := time.Now().Add(HangLimit); ; {
		results, err := term.Commit(t.Context(), []event.Record{Record(topic, "k0", fmt.Sprint(n))}, fmt.Append(nil, n))
		if err == nil && results[0].Failure == nil {
			return
		}
		require.NotErrorIs(t, err, cdc.ErrFenced)
		require.True(t, time.Now().Before(deadline), "%v %v", results, err)
	}
}

// RequireCheckpoint checks the latest committed checkpoint.
func RequireCheckpoint(t *testing.T, term cdc.Term, want string) {
	got, err := term.Checkpoint(t.Context())
	require.NoError(t, err)
	require.Equal(t, want, string(got))
}
