package txn

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"sync"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/postrider/postrider/relay/internal/event"
	"github.com/postrider/postrider/relay/internal/kafka/conn"
	"github.com/postrider/postrider/relay/internal/kafka/control"
	"github.com/postrider/postrider/relay/internal/kafka/progress"
	"github.com/postrider/postrider/relay/internal/kafka/settings"
	"github.com/postrider/postrider/relay/internal/kafka/topics"
	"github.com/postrider/postrider/relay/internal/tests/kafkatest"
)

func TestMain(m *testing.M) { kafkatest.Main(m) }

// fakeLanes owns every lane, as the nameless member that brokers never fence, until a test says otherwise.
type fakeLanes struct {
	topic *control.Topic

	mu            sync.Mutex
	member        control.Member
	foreign       map[int32]bool
	rejected      []control.Member
	beforeRecords func(context.Context) error // called by AwaitOwned
	beforeOffsets func(context.Context) error // called by AwaitMember
	onRejected    func()

	ledgers      []fakeLedger // by lane
	useInline    bool
	inlineNumber uint64
}

type fakeLedger struct {
	records []int64
	next    int64
	inline  []progress.Inline
}

// newLanes creates a control topic with n lanes, whose progress is always written as records.
func newLanes(t testing.TB, seed string, n int32) *fakeLanes {
	t.Helper()
	return newLanesWith(t, seed, control.Options{Lanes: n})
}

func newLanesWith(t testing.TB, seed string, o control.Options) *fakeLanes {
	t.Helper()
	o.Outbox, o.Relay, o.Flows = kafkatest.UniqueName("txn"), "a", 1
	topic := control.New(connect(t, seed, conn.Options{}), o)
	kafkatest.CreateTopic(t, seed, topic.Name, o.Lanes, map[string]string{"cleanup.policy": "compact"})
	require.NoError(t, topic.Open(t.Context()))
	require.NoError(t, topic.ChooseProtocol(t.Context()))
	return &fakeLanes{topic: topic, member: control.NoMember, foreign: map[int32]bool{}, ledgers: make([]fakeLedger, o.Lanes)}
}

type laneMaker func(t testing.TB, seed string, n int32) *fakeLanes

// eachForm runs f in parallel with progress in records, and with progress in the offset metadata.
func eachForm(t *testing.T, f func(t *testing.T, lanes laneMaker)) {
	t.Run("records", func(t *testing.T) {
		t.Parallel()
		f(t, newLanes)
	})
	t.Run("metadata", func(t *testing.T) {
		t.Parallel()
		f(t, func(t testing.TB, seed string, n int32) *fakeLanes {
			l := newLanes(t, seed, n)
			if l.useInline = true; l.topic.Protocol() != control.V2 {
				t.Skip("inline progress needs transactions v2")
			}
			return l
		})
	})
}

// set runs f with the lock held.
func (l *fakeLanes) set(f func()) {
	l.mu.Lock()
	defer l.mu.Unlock()
	f()
}

func (l *fakeLanes) Owns(lane int32) (owns bool) {
	l.set(func() { owns = !l.foreign[lane] })
	return owns
}

func (l *fakeLanes) AwaitOwned(ctx context.Context, _ []int32) error {
	l.mu.Lock()
	hook := l.beforeRecords
	l.mu.Unlock()
	if hook == nil {
		return nil
	}
	return hook(ctx)
}

func (l *fakeLanes) AwaitMember(ctx context.Context, lanes []int32) (control.Member, error) {
	l.mu.Lock()
	hook, m := l.beforeOffsets, l.member
	l.mu.Unlock()
	if hook != nil {
		if err := hook(ctx); err != nil {
			return m, err
		}
	}
	if slices.ContainsFunc(lanes, func(lane int32) bool { return !l.Owns(lane) }) {
		return m, control.ErrNotOwner
	}
	return m, nil
}

func (l *fakeLanes) Rejected(m control.Member) {
	l.mu.Lock()
	l.rejected = append(l.rejected, m)
	hook := l.onRejected
	l.mu.Unlock()
	if hook != nil {
		hook()
	}
}

func (l *fakeLanes) Offset(lane int32) control.Commit {
	l.mu.Lock()
	defer l.mu.Unlock()
	ledger := l.ledgers[lane]
	metadata := progress.Metadata{Format: progress.Format, Run: l.topic.Run, Low: fmt.Sprint("lane ", lane), Inline: ledger.inline}
	if len(ledger.records) > 0 {
		return control.Commit{Offset: ledger.records[0], Metadata: metadata.Encode()}
	}
	return control.Commit{Offset: ledger.next, Metadata: metadata.Encode()}
}

func (l *fakeLanes) AddRecord(lane int32, offset int64) {
	ledger := &l.ledgers[lane]
	l.set(func() { ledger.records, ledger.next = append(ledger.records, offset), offset+1 })
}

func (l *fakeLanes) RemoveRecord(lane int32, offset int64) {
	ledger := &l.ledgers[lane]
	l.set(func() { ledger.records = slices.DeleteFunc(ledger.records, func(o int64) bool { return o == offset }) })
}

// AddInline has no size limit, because no test leaves enough rows unmarked to reach it.
func (l *fakeLanes) AddInline(rows map[int32]string) uint64 {
	l.mu.Lock()
	defer l.mu.Unlock()
	if !l.useInline {
		return 0
	}
	l.inlineNumber++
	for lane, list := range rows {
		l.ledgers[lane].inline = append(l.ledgers[lane].inline, progress.Inline{Number: l.inlineNumber, Rows: list})
	}
	return l.inlineNumber
}

func (l *fakeLanes) ConfirmInline([]int32, uint64) {}

func (l *fakeLanes) RemoveInline(lanes []int32, number uint64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, lane := range lanes {
		l.ledgers[lane].inline = slices.DeleteFunc(l.ledgers[lane].inline, func(list progress.Inline) bool { return list.Number == number })
	}
}

func (l *fakeLanes) HasInline(lane int32, number uint64) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return !l.foreign[lane] && slices.ContainsFunc(l.ledgers[lane].inline, func(list progress.Inline) bool { return list.Number == number })
}

func (l *fakeLanes) DisableInline() { l.set(func() { l.useInline = false }) }

// groupOffsets returns the stable offsets of the lanes that have one. It names the lanes, because a response about all of
// them leaves out one whose first commit is pending.
func groupOffsets(t testing.TB, l *fakeLanes) map[int32]control.Offset {
	t.Helper()
	offsets := map[int32]control.Offset{}
	kafkatest.Until(t, "no offset is pending", func() bool {
		found, err := l.topic.FetchOffsets(t.Context(), control.AllLanes(l.topic.Lanes), true)
		for _, o := range found {
			if o.Offset >= 0 {
				offsets[o.Lane] = o
			}
		}
		return err == nil
	})
	return offsets
}

// noTimeout keeps a transaction open beyond the hang limit, so a test hangs if it relies on the broker to abort one.
var noTimeout = []string{"transaction.timeout.ms", "600000"}

// openTx returns flow 0. more holds pairs of property and value.
func openTx(t testing.TB, seed string, l *fakeLanes, o conn.Options, more ...string) *Producer {
	t.Helper()
	return openFlow(t, seed, l.topic, l, o, more...)
}

func openFlow(t testing.TB, seed string, topic *control.Topic, lanes Lanes, o conn.Options, more ...string) *Producer {
	t.Helper()
	o.ResponseTimeout = cmp.Or(o.ResponseTimeout, kafkatest.ResponseTimeout)
	c := connect(t, seed, o, more...)
	p := New(c, topics.NewCache(c), topic, lanes, 0)
	kafkatest.CloseLater(t, p)
	return p
}

// useEverySlot commits a transaction in each slot, so that all have a client and an id. A slot stays busy until its
// records are marked. If a partition is slow, a batch takes two transactions, so the slots can run out before the batches.
func useEverySlot(t *testing.T, s event.Writer, records func(n int) []event.Record) {
	t.Helper()
	var unmarked []event.Result
	commits := 0
	for n := range Slots {
		kafkatest.SendUntilAcked(t, s, records(n), func(sent []event.Result) {
			unmarked = append(unmarked, sent...)
			if commits++; commits >= Slots {
				kafkatest.Mark(unmarked)
				unmarked = nil
			}
		})
	}
}

// connect returns a Conn that is closed with the test. more holds pairs of property and value.
func connect(t testing.TB, seed string, o conn.Options, more ...string) *conn.Conn {
	t.Helper()
	cfg, problems, _ := settings.Parse(kafkatest.Properties(seed, more...))
	require.Empty(t, problems)
	c, err := conn.New(cfg, nil, o)
	require.NoError(t, err)
	t.Cleanup(c.Close)
	return c
}
