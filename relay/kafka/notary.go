package kafka

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/postrider/postrider/relay/internal/broker/txnguard"
)

// A notary notes what concerns lanes beside what their flows send: who has them, where reading may begin. With
// exactly-once it does so in transactions of its own, which hold nothing else.
//
// Of what is committed for a lane brokers keep what was appended last. A commit outside of transactions can be
// appended at any time while its generation lasts, long after it was given up and a second try was answered, and it
// would hide what a small transaction carries (see carried). A transactional one is appended under its producer epoch
// only, which ends with the transaction, and with the id being taken over; so a note whose fate is settled, one way or
// the other, is one of which nothing can come any more. Two things remain to be kept apart: while a note's fate is not
// settled its lanes carry nothing, and while a lane carries what is not committed yet it is not noted.
//
// What an earlier owner has on its way cannot come between either: each change of hands goes with a new generation,
// under which the old one's commits are refused, and a take-over waits until none of them is pending (settled).
//
// Under transactions v1 a commit does not end the epoch, so the id is initialized again before each transaction.
type notary struct {
	id   string        // transactional id, this run's own
	turn chan struct{} // holds a token while a note is written

	settled  bool // nothing can come of an earlier note, and the producer may begin another
	producer producer

	v1      *kgo.Client     // limited to transactions v1; nil under v2
	base    *client         // the group's client when v1 was created: they are replaced together
	guard   *txnguard.Guard // observes v1 for as long as id is in use
	retired int             // number of earlier ids
}

// notaryClient returns a client for the group's transaction protocol. The caller has the notary's turn.
func (g *Group) notaryClient() (*kgo.Client, error) {
	base, n := g.lend.current(), &g.notary
	if g.protocol() != txnV1 {
		return base.Client, nil
	}
	if n.guard == nil {
		n.guard = &txnguard.Guard{}
	}
	if n.base != base {
		c, err := g.lend.newSeededClient(txnV1.versions(), kgo.WithHooks(n.guard))
		if err != nil {
			return nil, fmt.Errorf("create a Kafka client: %w", err)
		}
		if n.v1 != nil {
			n.v1.Close()
		}
		n.v1, n.base = c, base
	}
	return n.v1, nil
}

func (n *notary) close() {
	n.turn <- struct{}{}
	defer func() { <-n.turn }()
	if n.v1 != nil {
		n.v1.Close()
		n.v1, n.base = nil, nil
	}
}

// producer is what a transactional id stands for at the moment.
type producer struct {
	id    int64
	epoch int16
}

// noteTakes bounds the writing of a note.
const noteTakes = 3 * time.Second

// note commits what pick asks for, as the member that it names; pick is called with g.mu held, and nothing is done when
// it asks for nothing. With an error it is not known whether the note was taken.
func (g *Group) note(ctx context.Context, pick func() (member, map[int32]committed)) error {
	within, cancel := g.lend.step(ctx, noteTakes)
	defer cancel()
	select {
	case g.notary.turn <- struct{}{}:
	case <-within.Done():
		return fmt.Errorf("commit lane positions: %w", within.Err())
	}
	defer func() { <-g.notary.turn }()
	if err := g.settleNote(within); err != nil {
		g.startOver(ctx, err)
		return fmt.Errorf("commit lane positions: %w", err)
	}
	g.mu.Lock()
	m, todo := pick()
	if len(todo) == 0 || m.id == "" {
		g.mu.Unlock()
		return nil
	}
	for lane := range todo {
		g.noting[lane] = true
	}
	g.mu.Unlock()
	err := g.write(within, m, todo)
	if err != nil {
		g.startOver(ctx, err)
		soon, cancel := context.WithTimeout(context.WithoutCancel(ctx), g.lend.stretch(lastTry))
		defer cancel()
		_ = g.settleNote(soon) // the next note, or the next owner, sees to it otherwise
		return fmt.Errorf("commit lane positions: %w", err)
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	clear(g.noting)
	for lane, c := range todo {
		g.wrote[lane] = c
	}
	return nil
}

// beginNotes takes the notary's transactional id anew. Others took it over if they did not find this relay among the
// members for a while, and a note of its own that is pending would be waited for as if it were another's.
func (g *Group) beginNotes(ctx context.Context) error {
	select {
	case g.notary.turn <- struct{}{}:
	case <-ctx.Done():
		return ctx.Err()
	}
	defer func() { <-g.notary.turn }()
	g.notary.settled = false
	return g.settleNote(ctx)
}

// settleNote makes sure that nothing can come of an earlier note any more. The caller has the notary's turn.
func (g *Group) settleNote(ctx context.Context) (err error) {
	n := &g.notary
	for g.o.Flows > 0 && !n.settled {
		if n.producer, err = initProducer(ctx, g.lend.current().Client, n.id, g.lend.cfg.shortestTransaction()); err != nil {
			return err
		}
		// A new epoch is not enough here: when Kafka 3 rejects a delayed TxnOffsetCommit, it also forgets the offsets
		// that the same producer id has pending.
		if n.settled = n.guard == nil || !n.guard.Unanswered(); !n.settled {
			n.retired++
			n.id, n.guard, n.base = fmt.Sprintf("%s/%s/notes/%d", g.topic, g.runID, n.retired), nil, nil
		}
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	clear(g.noting)
	return nil
}

// write commits a note. Relays that send at least once carry nothing that a late commit could hide.
func (g *Group) write(ctx context.Context, m member, todo map[int32]committed) error {
	c, err := g.notaryClient()
	if err != nil {
		return err
	}
	n := &g.notary
	topic, id := g.control()
	if g.o.Flows == 0 {
		return commitOffsets(ctx, c, m, topic, id, todo)
	}
	n.settled = false
	if err := g.protocol().addOffsets(ctx, c, n.id, n.producer, m, topic, id, todo); err != nil {
		return err
	}
	return n.commit(ctx, c)
}

// commit ends the transaction. Under v2 the response names the producer of the next one.
func (n *notary) commit(ctx context.Context, c *kgo.Client) error {
	req := kmsg.NewPtrEndTxnRequest()
	req.TransactionalID, req.ProducerID, req.ProducerEpoch, req.Commit = n.id, n.producer.id, n.producer.epoch, true
	for {
		resp, err := req.RequestWith(ctx, c)
		if err == nil {
			err = kerr.ErrorForCode(resp.ErrorCode)
		}
		switch {
		case err == nil:
			n.producer, n.settled = producer{resp.ProducerID, resp.ProducerEpoch}, resp.ProducerID >= 0
			return nil
		case !errors.Is(err, kerr.ConcurrentTransactions) || rest(ctx, 2*time.Millisecond) != nil:
			return err
		}
	}
}
