package lanes

import (
	"context"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/postrider/postrider/relay/internal/kafka/conn"
	"github.com/postrider/postrider/relay/internal/kafka/control"
	"github.com/postrider/postrider/relay/internal/kafka/settings"
	"github.com/postrider/postrider/relay/internal/kafka/txnguard"
)

// committer commits the offsets that accompany no events: those that name a new owner, or move a low watermark.
//
// Brokers keep the offset commit that they append last. A plain commit can be appended at any time during its generation,
// long after the client has given up on it, and would then hide a transaction's inline progress. So with exactly-once
// delivery these commits are transactions too. One of those is appended only under its producer epoch, which ends with
// the transaction or when its id is initialized again, and after that its outcome is final.
//
// Two rules keep it apart from inline progress (see Ownership.beginCommit): a lane takes none until the outcome of a commit
// is final, and a lane with uncommitted inline progress is left out of commits. A previous owner's commit cannot
// interfere either, because each change of owner has a new generation, and a takeover waits until none is pending.
//
// Under transactions v1 a commit does not end the epoch, so the id is initialized again before each transaction.
type committer struct {
	topic     *control.Topic
	ownership *Ownership
	busy      chan struct{} // holds a token while the fields below are in use

	id       string // the transactional id
	retired  int    // how many ids came before it
	producer control.Producer
	final    bool // The outcome of every earlier commit is final, and the producer can begin another.

	v1     *kgo.Client     // limited to transactions v1; nil under v2
	v1Base *conn.Client    // the shared client when v1 was created, since they are replaced together
	guard  *txnguard.Guard // observes v1 for as long as id is in use
}

const commitTimeout = 3 * time.Second

func newCommitter(topic *control.Topic, o *Ownership) *committer {
	return &committer{topic: topic, ownership: o, busy: make(chan struct{}, 1), id: topic.TransactionalID(control.OffsetsID)}
}

func (c *committer) lock(ctx context.Context) error {
	select {
	case c.busy <- struct{}{}:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

func (c *committer) unlock() { <-c.busy }

func (c *committer) close() {
	c.busy <- struct{}{}
	defer c.unlock()
	if c.v1 != nil {
		c.v1.Close()
		c.v1, c.v1Base = nil, nil
	}
}

// commitChanged commits the offsets of those lanes that have changed. It never passes what an open transaction commits,
// because the oldest unmarked record decides both. A failure only leaves more for the next owner to read.
func (c *committer) commitChanged(ctx context.Context, lanes []int32) {
	if err := c.commit(ctx, lanes, nil); err != nil {
		c.topic.NoticeError(err)
		c.topic.Conn.Log.Debug("cannot commit lane positions", "error", err)
	}
}

// commit commits what Ownership.beginCommit returns. After an error, the outcome is unknown.
func (c *committer) commit(ctx context.Context, lanes []int32, claimant *control.Member) (err error) {
	defer func() {
		if err != nil {
			err = fmt.Errorf("commit lane positions: %w", err)
		}
	}()
	limited, cancel := c.topic.Conn.Step(ctx, commitTimeout)
	defer cancel()
	if err := c.lock(limited); err != nil {
		return err
	}
	defer c.unlock()
	if err := c.finalize(limited); err != nil {
		c.topic.Reconnect(ctx, err)
		return err
	}
	m, commits := c.ownership.beginCommit(lanes, claimant)
	if len(commits) == 0 {
		return nil
	}
	if err := c.send(limited, m, commits); err != nil {
		c.topic.Reconnect(ctx, err)
		last, cancel := context.WithTimeout(context.WithoutCancel(ctx), c.topic.Conn.Stretch(control.LastTry))
		defer cancel()
		_ = c.finalize(last) // Otherwise the next commit does it, or the next owner.
		return err
	}
	c.ownership.endCommit(commits)
	return nil
}

// reinitialize takes the transactional id back. Other relays fence it if they miss this one among the members for a while,
// and a takeover would wait for a pending commit of its own as if it were another's.
func (c *committer) reinitialize(ctx context.Context) error {
	err := c.lock(ctx)
	if err == nil {
		defer c.unlock()
		c.final = false
		err = c.finalize(ctx)
	}
	if err != nil {
		return fmt.Errorf("initialize a transactional id: %w", err)
	}
	return nil
}

// finalize makes the outcome of every earlier commit final.
func (c *committer) finalize(ctx context.Context) (err error) {
	for c.topic.Flows > 0 && !c.final {
		if c.producer, err = c.topic.InitProducer(ctx, c.topic.Conn.Client().Client, c.id); err != nil {
			return err
		}
		// A new epoch is not enough here: when Kafka 3 rejects a delayed TxnOffsetCommit, it also forgets the offsets
		// that the same producer id has pending.
		if c.final = c.guard == nil || !c.guard.Unanswered(); !c.final {
			c.retired++
			c.id, c.guard, c.v1Base = c.topic.TransactionalID(fmt.Sprint(control.OffsetsID, "/", c.retired)), nil, nil
		}
	}
	c.ownership.endCommit(nil)
	return nil
}

func (c *committer) send(ctx context.Context, m control.Member, commits map[int32]control.Commit) error {
	if c.topic.Flows == 0 { // At-least-once delivery has no inline progress that a late commit could hide.
		return c.topic.CommitOffsets(ctx, m, commits)
	}
	client, err := c.client()
	if err != nil {
		return err
	}
	c.final = false
	if err := c.topic.AddOffsets(ctx, client, c.producer, m, commits); err != nil {
		return err
	}
	req := kmsg.NewPtrEndTxnRequest()
	req.TransactionalID, req.ProducerID, req.ProducerEpoch, req.Commit = c.id, c.producer.ID, c.producer.Epoch, true
	return control.RetryConcurrent(ctx, func() error {
		resp, err := req.RequestWith(ctx, client)
		if err == nil {
			err = kerr.ErrorForCode(resp.ErrorCode)
		}
		if err == nil { // Under v2, the response has the producer for the next transaction.
			c.producer.ID, c.producer.Epoch, c.final = resp.ProducerID, resp.ProducerEpoch, resp.ProducerID >= 0
		}
		return err
	})
}

// client returns one for the cluster's transaction protocol.
func (c *committer) client() (*kgo.Client, error) {
	shared := c.topic.Conn.Client()
	if c.topic.Protocol() != control.V1 {
		return shared.Client, nil
	}
	if c.guard == nil {
		c.guard = &txnguard.Guard{}
	}
	if c.v1Base != shared {
		fresh, err := c.topic.Conn.NewClient(control.V1.Versions(), kgo.WithHooks(c.guard), settings.AnyRequestSize())
		if err != nil {
			return nil, fmt.Errorf("create a Kafka client: %w", err)
		}
		if c.v1 != nil {
			c.v1.Close()
		}
		c.v1, c.v1Base = fresh, shared
	}
	return c.v1, nil
}
