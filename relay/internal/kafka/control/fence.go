package control

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"regexp"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kmsg"
	"golang.org/x/sync/errgroup"

	"github.com/postrider/postrider/relay/internal/kafka/progress"
	"github.com/postrider/postrider/relay/internal/task"
)

// A transaction that a dead relay has left open holds up readers of committed records, and the takeover of its lanes, until
// it times out. The other relays therefore fence that relay's transactional ids, which aborts it.

// FenceAfter is how long a member may take to end its own transactions for lanes that it has given up.
const FenceAfter = time.Second

// fences tracks other relays by their Run.
type fences struct {
	wake     chan struct{} // wakes FenceInBackground
	unlisted sync.Once     // logs that brokers lack ListTransactions

	mu     sync.Mutex
	done   map[string]bool
	former map[string]progress.Metadata // previous owners of this relay's lanes, whom the offsets no longer name
}

// FenceInBackground calls FenceDeparted after each ScheduleFencing, until it succeeds. It returns when ctx ends.
func (t *Topic) FenceInBackground(ctx context.Context) {
	for {
		select {
		case <-t.fences.wake:
		case <-ctx.Done():
			return
		}
		for pause := MinBackoff; ctx.Err() == nil; pause = min(2*pause, MaxBackoff) {
			err := t.FenceDeparted(ctx)
			if err == nil {
				break
			}
			t.Conn.Log.Debug("cannot list the transactions of relays that left the group; retrying", "error", err)
			task.Sleep(ctx, pause)
		}
	}
}

// ScheduleFencing is called when the group's members may have changed.
func (t *Topic) ScheduleFencing() { task.Signal(t.fences.wake) }

// RememberOwners schedules a check of the relays that these offsets name, which a takeover is about to overwrite.
func (t *Topic) RememberOwners(offsets []Offset) {
	for _, owner := range t.unfenced(Owners(offsets)) {
		t.fences.mu.Lock()
		t.fences.former[owner.Run] = owner
		t.fences.mu.Unlock()
		t.ScheduleFencing()
	}
}

// ForgetFenced is called when lanes are assigned, because a relay that was fenced may have come back and owned them since.
func (t *Topic) ForgetFenced() {
	t.fences.mu.Lock()
	defer t.fences.mu.Unlock()
	clear(t.fences.done)
}

// Owners lists the relays that the offsets name and that use transactions, each once.
func Owners(offsets []Offset) (owners []progress.Metadata) {
	for _, o := range offsets {
		listed := slices.ContainsFunc(owners, func(m progress.Metadata) bool { return m.Run == o.Metadata.Run })
		if o.Metadata.Run != "" && o.Metadata.Flows > 0 && !listed {
			owners = append(owners, o.Metadata)
		}
	}
	return owners
}

func (t *Topic) unfenced(owners []progress.Metadata) []progress.Metadata {
	t.fences.mu.Lock()
	defer t.fences.mu.Unlock()
	return slices.DeleteFunc(owners, func(m progress.Metadata) bool { return m.Run == t.Run || t.fences.done[m.Run] })
}

// FenceDeparted fences every relay that is not a member and may have an open transaction. The offsets do not name them all:
// a relay can die before it is recorded as an owner, or give up a lane with a transaction that it could not end.
func (t *Topic) FenceDeparted(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, t.Conn.Stretch(10*time.Second))
	defer cancel()
	offsets, err := t.FetchOffsets(ctx, AllLanes(t.Lanes), false)
	if err != nil {
		return err
	}
	t.fences.mu.Lock()
	former := t.fences.former
	t.fences.former = map[string]progress.Metadata{}
	t.fences.mu.Unlock()
	for _, owner := range former {
		offsets = append(offsets, Offset{Metadata: owner})
	}
	runs, listErr := t.runsWithTransactions(ctx, "Ongoing")
	for _, run := range runs { // These come last, because a relay's own metadata also has its member id.
		offsets = append(offsets, Offset{Metadata: progress.Metadata{Run: run, Flows: 1}})
	}
	if err := errors.Join(listErr, t.FenceDepartedOwners(ctx, offsets)); err != nil {
		t.fences.mu.Lock()
		defer t.fences.mu.Unlock()
		maps.Copy(t.fences.former, former)
		return err
	}
	return nil
}

// FenceDepartedOwners fences those of the offsets' owners that are no longer members. A failure for one does not keep the
// others from being fenced.
func (t *Topic) FenceDepartedOwners(ctx context.Context, offsets []Offset) (failed error) {
	owners := t.unfenced(Owners(offsets))
	if len(owners) == 0 {
		return nil
	}
	members, err := t.Members(ctx)
	if err != nil {
		return err
	}
	for _, owner := range owners {
		if members.Has(owner) {
			continue
		}
		if err := t.Fence(ctx, owner.Run); err != nil {
			failed = errors.Join(failed, err)
			continue
		}
		t.fences.mu.Lock()
		t.fences.done[owner.Run] = true
		t.fences.mu.Unlock()
	}
	return failed
}

// FenceAll ends every open transaction of the outbox, so that none commits after its progress was read.
func (t *Topic) FenceAll(ctx context.Context) error {
	runs, err := t.runsWithTransactions(ctx, "Ongoing", "PrepareCommit", "PrepareAbort")
	for i := 0; err == nil && i < len(runs); i++ {
		err = t.Fence(ctx, runs[i])
	}
	return err
}

// Fence initializes every transactional id of another relay. That includes the ids without an open transaction, because a
// record that the network delivers late could otherwise open one that nobody ends.
func (t *Topic) Fence(ctx context.Context, run string) error {
	if run == "" || run == t.Run {
		return nil
	}
	client := t.Conn.Client().Client
	list, listErr := t.listTransactions(ctx, t.Name+"/"+run+"/")
	var all errgroup.Group
	all.SetLimit(16)
	open := 0
	for id, listed := range list {
		if listed.State == "Ongoing" || strings.HasPrefix(listed.State, "Prepare") {
			open++
		}
		all.Go(func() error {
			_, err := t.InitProducer(ctx, client, id)
			return err
		})
	}
	if err := errors.Join(listErr, all.Wait()); err != nil {
		return fmt.Errorf("end the transactions of relay run %s: %w", run, err)
	}
	if open > 0 {
		t.Conn.Log.Info("ended the open transactions of a relay that left the group", "run", run, "transactions", open)
	} else {
		t.Conn.Log.Debug("a relay that left the group had no open transactions", "run", run, "transactional_ids", len(list))
	}
	return nil
}

func (t *Topic) runsWithTransactions(ctx context.Context, states ...string) (runs []string, err error) {
	prefix := t.Name + "/"
	list, err := t.listTransactions(ctx, prefix, states...)
	for id := range list {
		if run, _, _ := strings.Cut(strings.TrimPrefix(id, prefix), "/"); !slices.Contains(runs, run) {
			runs = append(runs, run)
		}
	}
	return runs, err
}

// listTransactions lists the ids with a prefix that are in one of the states, or in any. If some brokers do not answer, it
// returns the others' ids with the error, and leaves half of the time in ctx for fencing them.
func (t *Topic) listTransactions(ctx context.Context, prefix string, states ...string) (kadm.ListedTransactions, error) {
	if deadline, bounded := ctx.Deadline(); bounded {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, time.Until(deadline)/2)
		defer cancel()
	}
	// Brokers before 4.1 ignore the pattern.
	list, err := t.Conn.Admin().ListTransactionsByTxPattern(ctx, nil, states, regexp.QuoteMeta(prefix)+".*")
	maps.DeleteFunc(list, func(id string, _ kadm.ListedTransaction) bool { return !strings.HasPrefix(id, prefix) })
	if err != nil && !t.lacksListing(ctx) {
		return list, fmt.Errorf("list the transactions %s…: %w", prefix, err)
	}
	return list, nil
}

// lacksListing reports whether a broker lacks ListTransactions. That costs only time: progress is not read until the open
// transactions have ended, and a relay that has left the group cannot add its offsets to one.
func (t *Topic) lacksListing(ctx context.Context) bool {
	ctx, cancel := context.WithTimeout(ctx, t.Conn.Stretch(2*time.Second)) // A broker that is down must not delay fencing.
	defer cancel()
	broker, _ := brokerWithout(ctx, t.Conn.Client().Client, kmsg.ListTransactions, 0)
	if broker == "" {
		return false
	}
	t.fences.unlisted.Do(func() {
		level := slog.LevelInfo
		if t.Flows > 0 {
			level = slog.LevelWarn
		}
		t.Conn.Log.Log(ctx, level, "a broker lacks ListTransactions; if a relay dies in a transaction, its lanes wait for the transaction timeout", "broker", broker)
	})
	return true
}
