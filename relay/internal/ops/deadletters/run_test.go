package deadletters

import (
	"context"
	"errors"
	"fmt"
	"runtime"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/postrider/postrider/inbox/consumer"
	"github.com/postrider/postrider/internal/base/diagnosis"
)

// TestRun_ReplaysOnce: the event goes to the group's own topic as it was, with who did it; its letter is closed, and no
// later command takes it again.
func TestRun_ReplaysOnce(t *testing.T) {
	t.Parallel()
	brokers(t, func(t *testing.T, at seeds) {
		x := newRig(t, at, 3)
		x.dead(t, "a", "ORD-1", origin(2, 7)...)
		x.dead(t, "b", "ORD-2")
		dry := x.act(t, Act{Do: Replayed, DryRun: true})
		var told []string
		for _, l := range dry.Letters {
			told = append(told, l.EventID)
		}
		require.ElementsMatch(t, []string{"a", "b"}, told)
		dry.Letters, dry.Seen = nil, nil
		require.Equal(t, Result{Done: 2, Topics: []string{x.group + ".replay"}}, dry)
		require.ElementsMatch(t, []string{"a", "b"}, x.ids(t, Filter{}), "a dry run changes nothing")

		require.Equal(t, 1, x.act(t, Act{Do: Replayed, Filter: Filter{IDs: []string{"a"}}}).Done)
		require.Equal(t, []string{"b"}, x.ids(t, Filter{}))
		got := committed(t, x, x.group+".replay")
		require.Len(t, got, 1)
		require.Equal(t, "ORD-1", string(got[0].Key))
		require.JSONEq(t, `{"of":"a"}`, string(got[0].Value))
		h := headers(got[0])
		require.Equal(t, "kept", h["x"])
		require.Equal(t, "ann", h[consumer.HeaderReplayBy])
		require.Regexp(t, `\.dead-\d-0$`, h[consumer.HeaderReplayOf])
		require.Equal(t, []string{"orders", "2", "7"}, []string{h[consumer.HeaderTopic], h[consumer.HeaderPartition], h[consumer.HeaderOffset]})
		require.NotContains(t, h, consumer.HeaderReason)
		require.NotContains(t, h, consumer.HeaderReplayDiscard)

		again, err := x.Run(t.Context(), Act{Do: Replayed, By: "bob", Filter: Filter{IDs: []string{"a", "ghost"}}})
		require.NoError(t, err)
		require.Zero(t, again.Done)
		require.Len(t, again.Absent, 2)
		require.Equal(t, diagnosis.Conflict, diagnosis.As(again.Absent[0]).Kind)
		require.Regexp(t, `skipped, already replayed at 20.* by ann`, again.Absent[0].Error())
		require.Equal(t, diagnosis.NotFound, diagnosis.As(again.Absent[1]).Kind)

		require.Equal(t, 1, x.act(t, Act{Do: Replayed}).Done)
		require.Zero(t, x.act(t, Act{Do: Replayed}).Done)
		require.ElementsMatch(t, []string{"a", "b"}, eventIDs(committed(t, x, x.group+".replay")))
		full, err := x.Get(t.Context(), "a")
		require.NoError(t, err)
		require.Equal(t, Replayed, full[0].State)
		require.Equal(t, "ann", full[0].By)
		require.JSONEq(t, `{"of":"a"}`, string(full[0].Payload))
	})
}

// TestRun_Seen: an act that was decided on after a look takes nothing that died since, and says why a named letter that the
// rest of the filter does not mean is left alone.
func TestRun_Seen(t *testing.T) {
	t.Parallel()
	x := newRig(t, inProcess(t), 2)
	x.dead(t, "a", "ORD-1")
	look := x.act(t, Act{Do: Discarded, DryRun: true})
	x.dead(t, "b", "ORD-1")
	x.dead(t, "c", "ORD-2")
	require.Equal(t, 1, x.act(t, Act{Do: Discarded, Seen: look.Seen}).Done)
	require.ElementsMatch(t, []string{"b", "c"}, x.ids(t, Filter{}))

	res := x.act(t, Act{Do: Replayed, Filter: Filter{IDs: []string{"b"}, Class: "panic"}})
	require.Zero(t, res.Done)
	require.Equal(t, diagnosis.Conflict, diagnosis.As(res.Absent[0]).Kind)
	require.Regexp(t, `^dead-letter record \d:\d \(event b\): skipped because it does not match the filter flags; remove or correct the filter flags$`, res.Absent[0].Error())
}

// TestRun_TwoAtOnce: however many people replay the same letters at the same time, each goes once.
func TestRun_TwoAtOnce(t *testing.T) {
	t.Parallel()
	brokers(t, func(t *testing.T, at seeds) {
		x := newRig(t, at, 2)
		want := make([]string, 20)
		for i := range want {
			want[i] = fmt.Sprintf("e-%02d", i)
			x.dead(t, want[i], fmt.Sprint("ORD-", i%3))
		}
		var wg sync.WaitGroup
		for n := range 4 {
			wg.Go(func() {
				topic, err := New(x.seeds, x.name)
				if err != nil {
					t.Error(err)
					return
				}
				defer topic.Close()
				if _, err := topic.Run(context.WithoutCancel(t.Context()), Act{Do: Replayed, By: fmt.Sprint("p", n)}); err != nil {
					if e := diagnosis.As(err); e == nil || e.Kind != diagnosis.Conflict {
						t.Error(err)
					}
				}
			})
		}
		wg.Wait()
		x.act(t, Act{Do: Replayed}) // what all of them may have kept each other from
		require.Empty(t, x.ids(t, Filter{}))
		require.ElementsMatch(t, want, eventIDs(committed(t, x, x.group+".replay")))
	})
}

// TestRun_KilledBetween: one who dies, or hangs, between writing and committing has done nothing; the next one does it,
// without waiting for a timeout, and the first cannot commit any more.
func TestRun_KilledBetween(t *testing.T) {
	t.Parallel()
	brokers(t, func(t *testing.T, at seeds) {
		x := newRig(t, at, 1)
		p := x.dead(t, "a", "ORD-1")
		require.NoError(t, x.ensure(t.Context(), x.group+".replay", 1))
		hung, err := x.begin(t.Context())
		require.NoError(t, err)
		defer hung.close()
		r, err := newReader(t.Context(), x.c, x.name)
		require.NoError(t, err)
		letters, err := r.fetchAll(t.Context(), []Position{p})
		require.NoError(t, err)
		a := audit{of: p, state: Replayed, by: "hung", at: time.Now()}
		require.NoError(t, hung.produce(t.Context(), []*kgo.Record{replayRecord(letters[0], x.group+".replay", a), auditRecord(x.name, a)}))
		require.Equal(t, []string{"a"}, x.ids(t, Filter{}), "what is not committed counts for nothing")

		began := time.Now()
		require.Equal(t, 1, x.act(t, Act{Do: Replayed}).Done)
		require.Less(t, time.Since(began), transactionTimeout/2)
		require.Error(t, hung.c.EndTransaction(t.Context(), kgo.TryCommit), "it was overtaken")
		got := committed(t, x, x.group+".replay")
		require.Equal(t, []string{"a"}, eventIDs(got))
		require.Equal(t, "ann", headers(got[0])[consumer.HeaderReplayBy])
	})
}

// TestRun_EarlierOfItsKey: an event is not replayed over the head of an earlier one of its key.
func TestRun_EarlierOfItsKey(t *testing.T) {
	t.Parallel()
	x := newRig(t, inProcess(t), 2)
	for i, id := range []string{"a", "b", "c", "d"} {
		x.dead(t, id, "ORD-1", origin(0, i)...)
	}
	x.dead(t, "other", "ORD-2", origin(0, 9)...)
	pick := func(ids ...string) Act { return Act{Do: Replayed, Filter: Filter{IDs: ids}} }
	_, err := x.Run(t.Context(), pick("c"))
	require.Equal(t, diagnosis.Conflict, diagnosis.As(err).Kind)
	require.Regexp(t, `^dead-letter record \d:2 \(event c\): would be replayed before an earlier event with the same key: dead-letter record \d:0 \(event a\) is also open; `+
		`replay that one as well \(--with-earlier`, err.Error())
	_, err = x.Run(t.Context(), pick("a", "c"))
	require.ErrorContains(t, err, "(event b) is also open")
	require.Equal(t, 1, x.act(t, pick("other")).Done, "other keys do not matter")
	require.Equal(t, 1, x.act(t, pick("a")).Done)
	require.Equal(t, 1, x.act(t, Act{Do: Discarded, Filter: Filter{IDs: []string{"b"}}}).Done)
	require.Equal(t, 1, x.act(t, pick("c")).Done, "a is replayed, b is discarded")
	x.dead(t, "e", "ORD-1", origin(0, 11)...)
	res := x.act(t, Act{Do: Replayed, WithEarlier: true, Filter: Filter{IDs: []string{"e"}}})
	require.Equal(t, 2, res.Done)
	got := slices.DeleteFunc(committed(t, x, x.group+".replay"), func(r *kgo.Record) bool { return string(r.Key) != "ORD-1" })
	require.Equal(t, []string{"a", "b", "c", "d", "e"}, eventIDs(got))
	require.Equal(t, "1", headers(got[1])[consumer.HeaderReplayDiscard], "the consumers hear of what is discarded")
	require.Nil(t, got[1].Value)
}

// TestRun_Behind: an act tells how many letters stay open that were parked behind others, of other keys too; those that
// it takes itself are not among them.
func TestRun_Behind(t *testing.T) {
	t.Parallel()
	brokers(t, func(t *testing.T, at seeds) {
		x := newRig(t, at, 2)
		x.dead(t, "a", "ORD-1", origin(0, 1)...)
		for i, id := range []string{"b", "c"} {
			x.dead(t, id, "ORD-1", append(origin(0, 2+i), consumer.HeaderClass, string(consumer.ClassBehind))...)
		}
		x.dead(t, "d", "ORD-2", append(origin(1, 1), consumer.HeaderClass, string(consumer.ClassBehind))...)
		require.Equal(t, 3, x.act(t, Act{Do: Replayed, DryRun: true, Filter: Filter{IDs: []string{"a"}}}).Behind)
		require.Equal(t, 3, x.act(t, Act{Do: Replayed, DryRun: true, Filter: Filter{IDs: []string{"a"}, Key: "ORD-1"}}).Behind)
		require.Equal(t, 2, x.act(t, Act{Do: Replayed, WithEarlier: true, Filter: Filter{IDs: []string{"b"}}}).Behind)
		require.Equal(t, 1, x.act(t, Act{Do: Replayed, Filter: Filter{Key: "ORD-1"}}).Behind)
		require.Zero(t, x.act(t, Act{Do: Replayed}).Behind)
	})
}

// TestRun_OrderOfTheOrigin: letters of one key go as their events came, also when the first was retried for so long that
// a later one died before it.
func TestRun_OrderOfTheOrigin(t *testing.T) {
	t.Parallel()
	x := newRig(t, inProcess(t), 1)
	x.dead(t, "2nd", "ORD-1", origin(4, 20)...)
	x.dead(t, "between", "ORD-2", origin(4, 5)...)
	x.dead(t, "1st", "ORD-1", origin(4, 10)...)
	_, err := x.Run(t.Context(), Act{Do: Replayed, Filter: Filter{IDs: []string{"2nd"}}})
	require.ErrorContains(t, err, "(event 1st) is also open")
	require.Equal(t, 3, x.act(t, Act{Do: Replayed}).Done)
	require.Equal(t, []string{"1st", "between", "2nd"}, eventIDs(committed(t, x, x.group+".replay")))
}

// TestRun_Batches: what does not fit a transaction goes in several, in order, and once.
func TestRun_Batches(t *testing.T) {
	t.Parallel()
	x := newRig(t, inProcess(t), 1)
	var want []string
	var recs []*kgo.Record
	for i := range maxLetters + 50 {
		id := fmt.Sprintf("e-%03d", i)
		want = append(want, id)
		recs = append(recs, &kgo.Record{Topic: x.name, Key: []byte("k"), Value: []byte("{}"), Headers: []kgo.RecordHeader{
			{Key: "event_id", Value: []byte(id)}, {Key: consumer.HeaderClass, Value: []byte("permanent")}, {Key: consumer.HeaderGroup, Value: []byte(x.group)}, {Key: consumer.HeaderTopic, Value: []byte("orders")}}})
	}
	require.NoError(t, x.c.ProduceSync(t.Context(), recs...).FirstErr())
	res := x.act(t, Act{Do: Replayed, Limit: 20})
	require.Equal(t, []int{20, maxLetters + 30}, []int{res.Done, res.Beyond})
	named := x.act(t, Act{Do: Replayed, Limit: 1, DryRun: true, Filter: Filter{IDs: []string{"e-020", "e-021"}}})
	require.Equal(t, "e-020", named.Letters[0].EventID)
	require.Len(t, named.Letters, 1)
	named.Letters, named.Seen = nil, nil
	require.Equal(t, Result{Done: 1, Topics: []string{x.group + ".replay"}, Beyond: 1}, named)
	require.Equal(t, maxLetters+30, x.act(t, Act{Do: Replayed}).Done)
	require.Equal(t, want, eventIDs(committed(t, x, x.group+".replay")))
	require.Empty(t, x.ids(t, Filter{}))
	require.Len(t, batches([]stub{{size: maxBytes}, {size: 1}, {size: 2 * maxBytes}}), 3)
}

// TestRun_LettersOfTheRelay: their rows are the relay's; a copy goes to its topic only on demand, and never to one that a
// group's letter came from.
func TestRun_LettersOfTheRelay(t *testing.T) {
	t.Parallel()
	x := newRig(t, inProcess(t), 1)
	_, err := kadm.NewClient(x.c).CreateTopic(t.Context(), 1, 1, nil, x.group+".orders")
	require.NoError(t, err)
	x.dead(t, "a", "ORD-1", consumer.HeaderGroup, "", consumer.HeaderTopic, x.group+".orders", headerCode, "MESSAGE_TOO_LARGE")
	_, err = x.Run(t.Context(), Act{Do: Replayed})
	require.Equal(t, diagnosis.Conflict, diagnosis.As(err).Kind)
	require.ErrorContains(t, err, "is a copy of an event that the relay marked DEAD; run postrider events retry a to send the original event")
	require.Equal(t, 1, x.act(t, Act{Do: Replayed, ToOrigin: true}).Done)
	got := committed(t, x, x.group+".orders")
	require.Equal(t, []string{"a"}, eventIDs(got))
	require.NotContains(t, headers(got[0]), consumer.HeaderTopic)

	x.dead(t, "b", "ORD-1")
	_, err = x.Run(t.Context(), Act{Do: Replayed, ToOrigin: true})
	require.ErrorContains(t, err, "has other consumers")
	require.Equal(t, []string{"b"}, x.ids(t, Filter{}))
}

// TestList_AfterRetention: what retention has cut is gone, its audit records mean nothing, and what was closed stays so.
func TestList_AfterRetention(t *testing.T) {
	t.Parallel()
	brokers(t, func(t *testing.T, at seeds) {
		x := newRig(t, at, 1)
		x.dead(t, "cut", "ORD-1")
		x.dead(t, "open and cut", "ORD-2")
		x.act(t, Act{Do: Replayed, Filter: Filter{IDs: []string{"cut"}}})
		x.dead(t, "closed", "ORD-3")
		x.dead(t, "open", "ORD-4")
		x.act(t, Act{Do: Discarded, Filter: Filter{IDs: []string{"closed"}}})
		offsets := kadm.Offsets{}
		offsets.AddOffset(x.name, 0, 2, -1)
		cut, err := kadm.NewClient(x.c).DeleteRecords(t.Context(), offsets)
		require.NoError(t, err)
		require.NoError(t, cut.Error())
		require.Equal(t, []string{"open"}, x.ids(t, Filter{}))
		require.Equal(t, []string{"closed"}, x.ids(t, Filter{States: []State{Discarded, Replayed}}))
		require.Equal(t, 1, x.act(t, Act{Do: Replayed}).Done)
		_, err = x.Get(t.Context(), "cut")
		require.Equal(t, diagnosis.NotFound, diagnosis.As(err).Kind)
	})
}

// TestList_Filters narrow what is listed, the oldest first.
func TestList_Filters(t *testing.T) {
	t.Parallel()
	x := newRig(t, inProcess(t), 3)
	x.dead(t, "a", "ORD-1")
	at := x.dead(t, "b", "ORD-2", consumer.HeaderClass, "panic", "event_type", "OrderCancelled")
	x.dead(t, "c", "", consumer.HeaderTopic, "payments", consumer.HeaderReason, strings.Repeat("x", 5))
	for _, c := range []struct {
		f    Filter
		want []string
	}{
		{Filter{}, []string{"a", "b", "c"}},
		{Filter{Type: "OrderCancelled"}, []string{"b"}},
		{Filter{Class: "panic"}, []string{"b"}},
		{Filter{Key: "ORD-1"}, []string{"a"}},
		{Filter{Topic: "payments"}, []string{"c"}},
		{Filter{Group: "nobody"}, []string{}},
		{Filter{IDs: []string{at.String(), "c"}}, []string{"b", "c"}},
		{Filter{Since: time.Now().Add(-time.Hour)}, []string{"a", "b", "c"}},
		{Filter{Since: time.Now().Add(time.Hour)}, []string{}},
	} {
		require.Equal(t, c.want, x.ids(t, c.f), "%+v", c.f)
	}
	letters, all, err := x.List(t.Context(), Filter{}, 2)
	require.NoError(t, err)
	require.Equal(t, 3, all)
	require.Len(t, letters, 2)
	require.Equal(t, "a", letters[0].EventID)
	require.Equal(t, 3, letters[0].Attempts)
	require.Equal(t, time.Date(2026, 3, 1, 10, 0, 5, 0, time.UTC), letters[0].Last)

	topic, err := New(x.seeds, "nowhere.dead")
	require.NoError(t, err)
	defer topic.Close()
	_, _, err = topic.List(t.Context(), Filter{}, 1)
	require.Equal(t, diagnosis.NotFound, diagnosis.As(err).Kind)
	_, err = topic.Run(t.Context(), Act{Do: Replayed})
	require.Equal(t, diagnosis.NotFound, diagnosis.As(err).Kind)
	require.Equal(t, diagnosis.Usage, diagnosis.As(topic.explain(kerr.InvalidTopicException)).Kind)
	ended, cancel := context.WithCancelCause(t.Context())
	cancel(errors.New("enough of it"))
	_, _, err = x.List(ended, Filter{}, 1)
	require.ErrorIs(t, err, context.Canceled)
}

// TestList_KeepsNoPayloads: a list of letters does not hold on to the memory of what they carry.
//
//nolint:paralleltest // it weighs the heap
func TestList_KeepsNoPayloads(t *testing.T) {
	x := newRig(t, inProcess(t), 1)
	const n, size = 48, 700 << 10
	for i := range n {
		r := &kgo.Record{Topic: x.name, Key: []byte("k"), Value: make([]byte, size),
			Headers: []kgo.RecordHeader{{Key: "event_id", Value: []byte(fmt.Sprint(i))}, {Key: consumer.HeaderClass, Value: []byte("permanent")}}}
		require.NoError(t, x.c.ProduceSync(t.Context(), r).FirstErr())
	}
	heap := func() int64 {
		runtime.GC()
		var m runtime.MemStats
		runtime.ReadMemStats(&m)
		return int64(m.HeapAlloc)
	}
	before := heap()
	letters, all, err := x.List(t.Context(), Filter{}, n)
	require.NoError(t, err)
	require.Equal(t, n, all)
	require.Less(t, heap()-before, int64(n*size/4))
	runtime.KeepAlive(letters)
}
