package txn

import (
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/postrider/postrider/relay/internal/kafka/conn"
	"github.com/postrider/postrider/relay/internal/kafka/control"
	"github.com/postrider/postrider/relay/internal/kafka/progress"
	"github.com/postrider/postrider/relay/internal/kafka/settings"
	"github.com/postrider/postrider/relay/internal/kafka/topics"
)

// transaction is one attempt to commit some of a write's records.
type transaction struct {
	*write
	slot   *slot
	client *kgo.Client
	id     string // the transactional id

	messages []message // in the order of the write
	queues   []*queue  // the messages by partition
	rowLanes []int32   // the lanes of their rows, ascending
	denied   []string  // topics that the coordinator has refused to add under v1, for lack of an ACL

	small          bool      // Its progress is small enough to be inline.
	inline         uint64    // the number of its inline progress, or 0
	records        []message // its progress records, by lane
	recordsAdded   bool      // They are in the ledger.
	controlTopicID [16]byte  // when they were written

	outstanding  atomic.Int64  // messages of the current round without a response
	roundDone    chan struct{} // has a buffer of one
	waited       time.Duration // the timeout of the latest round
	loweredLimit int           // conn.Conn.LoweredLimit when that was sent
}

// outcome is how a transaction has ended.
type outcome int

const (
	open      outcome = iota // It has not ended; a step has succeeded.
	committed                // All of its records are published.
	rejected                 // It was aborted for reasons that are in its messages.
	fenced                   // It was aborted because the lanes or the membership have changed.
	failed                   // An error of the cluster ended it. Its records are sent again if their lanes are still owned.
	closed                   // The Producer was closed, so it may or may not have committed.
)

func (w *write) newTransaction(s *slot, indexes []int) *transaction {
	x := &transaction{write: w, slot: s, messages: make([]message, len(indexes)), roundDone: make(chan struct{}, 1)}
	headers := 0
	for _, i := range indexes {
		headers += len(w.recs[i].Headers)
	}
	builder, queues := topics.NewBuilder(headers), map[topics.Partition]*queue{}
	for n, i := range indexes {
		r, m, at := &w.recs[i], &x.messages[n], w.places[i]
		builder.Fill(&m.Message, r, i, at.partition)
		to := topics.Partition{Topic: r.Topic, Number: at.partition}
		q := queues[to]
		if q == nil {
			q = &queue{to: to, topic: at.plan.Info, batchLimit: min(at.plan.Limit.Bytes, settings.MaxBatch)}
			queues[to], x.queues = q, append(x.queues, q)
		}
		q.messages = append(q.messages, m)
		if r.Row != "" && !slices.Contains(x.rowLanes, r.Lane) {
			x.rowLanes = append(x.rowLanes, r.Lane)
		}
	}
	slices.Sort(x.rowLanes)
	x.small = x.fitsInline()
	return x
}

// run takes the transaction through its steps. With probe, it only finds out whether brokers accept the records, and aborts.
func (x *transaction) run(ctx context.Context, probe bool) (outcome, error) {
	if result, err := x.awaitOwnership(ctx); result != open {
		return result, err
	}
	if err := x.begin(ctx); err != nil {
		return x.abandon(ctx, err)
	}
	timedOut, err := x.deliver(ctx, x.queues)
	if timedOut {
		if x.abortInBackground(x.id); ctx.Err() != nil {
			return closed, nil
		}
		return rejected, nil
	}
	if err != nil || probe {
		if x.abort(ctx); conn.IsProducerError(err) {
			return failed, err
		}
		return rejected, nil
	}
	if !x.addInline() {
		if err := x.writeProgress(ctx); err != nil {
			return x.abandon(ctx, err)
		}
	}
	if result, err := x.addOffsets(ctx); result != open {
		return result, err
	}
	return x.commit(ctx)
}

// step bounds a request that is not a Produce.
func (x *transaction) step(ctx context.Context) (context.Context, context.CancelFunc) {
	return x.conn.Step(ctx, max(3*x.conn.Options.ResponseTimeout, x.timeout().next))
}

// awaitOwnership waits until the lanes' offsets name this relay. If it sent records earlier and then died, nobody would know
// whose transaction is open, and readers of committed records would wait for its timeout.
func (x *transaction) awaitOwnership(ctx context.Context) (outcome, error) {
	if len(x.rowLanes) == 0 {
		return open, nil
	}
	switch err := x.lanes.AwaitOwned(ctx, x.rowLanes); {
	case err == nil:
		return open, nil
	case ctx.Err() != nil:
		return closed, nil
	case errors.Is(err, control.ErrNotOwner):
		return fenced, err
	default:
		return failed, err
	}
}

// begin opens the transaction, and adds all its partitions in one request. If each leader added its own, they would collide
// at the coordinator. A single leader can do so once the id's last transaction has completed, which saves the request.
// Under v1 the library would add them, but it fails every record if one topic is denied.
func (x *transaction) begin(ctx context.Context) (err error) {
	ctx, cancel := x.step(ctx)
	defer cancel()
	if x.client, x.id, err = x.slot.open(ctx, x.transactionTimeout(x.bytes.Load()), x.hasOversize()); err != nil {
		return err
	}
	x.transactionalID.Store(x.id)
	if err := x.slot.guard.Begin(ctx, x.client); err != nil {
		return fmt.Errorf("begin a transaction: %w", err)
	}
	if x.control.Protocol() != control.V1 && x.small && x.hasOneLeader() && x.slot.completed() {
		return nil
	}
	partitions := map[string][]int32{}
	for _, q := range x.queues {
		partitions[q.to.Topic] = append(partitions[q.to.Topic], q.to.Number)
	}
	if !x.small {
		partitions[x.control.Name] = append(partitions[x.control.Name], x.progressLanes()...)
	}
	if err := x.addPartitions(ctx, partitions); err != nil {
		return fmt.Errorf("add partitions to a transaction: %w", err)
	}
	return nil
}

// hasOversize reports whether a request may have to exceed max.request.size: one with the lanes' offsets, or with a
// single record. It is called before the transaction has its id, so it allows for the longest.
func (x *transaction) hasOversize() bool {
	if x.conn.Config.MaxRequestSize == 0 {
		return false
	}
	if x.conn.Config.MaxRequestSize < settings.RequestRoom+int(x.control.Lanes)*progress.MaxMetadata {
		return true
	}
	id := x.idFor(math.MaxInt32)
	for n := range x.messages {
		if m := &x.messages[n]; x.conn.Config.Oversize(m.Size, m.Record.Topic, id) {
			return true
		}
	}
	return false
}

func (x *transaction) hasOneLeader() bool {
	first := x.queues[0].leader()
	return first >= 0 && !slices.ContainsFunc(x.queues, func(q *queue) bool { return q.leader() != first })
}

// addPartitions ignores an error that concerns one partition, because its leader reports that for the records.
func (x *transaction) addPartitions(ctx context.Context, partitions map[string][]int32) error {
	req := kmsg.NewPtrAddPartitionsToTxnRequest()
	req.TransactionalID = x.id
	req.ProducerID, req.ProducerEpoch = x.slot.guard.Producer()
	for name, numbers := range partitions {
		topic := kmsg.NewAddPartitionsToTxnRequestTopic()
		topic.Topic, topic.Partitions = name, numbers
		req.Topics = append(req.Topics, topic)
	}
	return control.RetryConcurrent(ctx, func() (first error) {
		resp, err := req.RequestWith(ctx, x.client)
		if err != nil {
			return err
		}
		for _, topic := range resp.Topics {
			for _, p := range topic.Partitions {
				if p.ErrorCode == kerr.TopicAuthorizationFailed.Code && x.control.Protocol() == control.V1 {
					x.denied = append(x.denied, topic.Topic)
				}
				if err := kerr.ErrorForCode(p.ErrorCode); err != nil && (first == nil || errors.Is(err, kerr.ConcurrentTransactions)) {
					first = err
				}
			}
		}
		if !conn.IsProducerError(first) {
			return nil
		}
		return first
	})
}

var errEpochChanged = errors.New("the producer epoch changed during the transaction")

// checkEpoch fails unless every acknowledged record belongs to the transaction that is about to commit. After some errors
// the library takes a new epoch and resends the rejected records by itself, and brokers have then aborted the earlier ones.
func (x *transaction) checkEpoch(ctx context.Context) error {
	ctx, cancel := x.step(ctx)
	defer cancel()
	id, epoch, err := x.client.ProducerID(ctx)
	if err != nil {
		return fmt.Errorf("commit a transaction: %w", err)
	}
	for _, sent := range [][]message{x.messages, x.records} {
		for n := range sent {
			if r := &sent[n].Record; r.ProducerID != id || r.ProducerEpoch != epoch {
				return errEpochChanged
			}
		}
	}
	return nil
}

// addOffsets is the last step before the commit. The broker fences a relay here if it has lost its lanes.
func (x *transaction) addOffsets(ctx context.Context) (outcome, error) {
	if err := x.checkEpoch(ctx); err != nil {
		return x.abandon(ctx, err)
	}
	if len(x.rowLanes) == 0 {
		return open, nil
	}
	m, err := x.lanes.AwaitMember(ctx, x.rowLanes)
	sent := err == nil
	if sent {
		err = x.sendOffsets(ctx, m)
	}
	result := failed
	switch {
	case err == nil:
		return open, nil
	case ctx.Err() != nil:
		return x.abandon(ctx, err)
	case errors.Is(err, control.ErrNotOwner):
		result = fenced
	case control.IsStaleMember(err):
		x.lanes.Rejected(m)
		result = fenced
	case errors.Is(err, kerr.OffsetMetadataTooLarge) && x.inline != 0:
		x.lanes.DisableInline()
	case sent: // The request may still arrive.
		return x.abandon(ctx, err)
	}
	x.abort(ctx)
	return result, err
}

func (x *transaction) sendOffsets(ctx context.Context, m control.Member) error {
	ctx, cancel := x.step(ctx)
	defer cancel()
	id, epoch, err := x.client.ProducerID(ctx)
	if err == nil {
		commits := make(map[int32]control.Commit, len(x.rowLanes))
		for _, lane := range x.rowLanes {
			commits[lane] = x.lanes.Offset(lane)
		}
		err = x.control.AddOffsets(ctx, x.client, control.Producer{TransactionalID: x.id, ID: id, Epoch: epoch}, m, commits)
	}
	if err != nil {
		return fmt.Errorf("commit offsets: %w", err)
	}
	return nil
}
