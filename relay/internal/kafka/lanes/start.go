package lanes

import (
	"context"
	"errors"
	"fmt"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/postrider/postrider/internal/base/diagnosis"
	"github.com/postrider/postrider/relay/internal/kafka/control"
	"github.com/postrider/postrider/relay/internal/task"
)

// ErrUnchecked means that Run has yet to finish the checks that precede joining.
var ErrUnchecked = errors.New("checking the control topic and the outbox's binding")

// Checked returns nil once Run has found nothing that keeps this relay out of the group.
func (g *Group) Checked(ctx context.Context) error {
	switch {
	case g.Joined():
		return nil
	case !g.checked.Load():
		return ErrUnchecked
	}
	return g.topic.CheckGroup(ctx)
}

// CheckAhead is Checked for a relay that waits for the table's lock, and so cannot call Run yet. It leaves a missing control
// topic alone, since the lock's holder may be replacing it.
func (g *Group) CheckAhead(ctx context.Context) error {
	g.checking.Lock()
	defer g.checking.Unlock()
	if g.running {
		return ErrUnchecked
	}
	err := g.check(ctx, g.topic.Inspect)
	if err == nil {
		err = g.guard.Check(ctx)
	}
	if err != nil && !errors.Is(err, control.ErrNotCreated) {
		return g.topic.ExplainForbidden(err)
	}
	return g.topic.CheckGroup(ctx)
}

// prepare runs the checks that precede joining. It waits for a cluster that does not answer.
func (g *Group) prepare(ctx context.Context) error {
	g.checking.Lock()
	g.running = true
	g.checking.Unlock()
	for pause := control.MinBackoff; ; pause = min(2*pause, control.MaxBackoff) {
		err := g.check(ctx, g.topic.Prepare)
		if err == nil {
			err = g.guard.Admit(ctx)
		}
		if err == nil {
			g.checked.Store(true)
			g.access.noCoordinator.Store(nil)
		}
		switch err = g.topic.ExplainForbidden(err); {
		case g.waitsOut(err):
		case err == nil || diagnosis.As(err) != nil:
			return err
		default:
			g.log.Warn("cannot check the control topic yet", "topic", g.topic.Name, "error", g.explainWait(ctx, err))
		}
		if !task.Sleep(ctx, pause) {
			return nil
		}
	}
}

// explainWait returns the cause of a failed check. It also keeps a missing coordinator for Trouble.
func (g *Group) explainWait(ctx context.Context, err error) diagnosis.Text {
	if errors.Is(err, kerr.CoordinatorNotAvailable) {
		if missing := g.topic.CheckCoordinators(ctx); missing != nil {
			g.access.noCoordinator.Store(new(missing.Error()))
			return diagnosis.Message(missing)
		}
	}
	g.access.noCoordinator.Store(nil)
	return diagnosis.Message(err)
}

func (g *Group) check(ctx context.Context, checkTopic func(context.Context) error) error {
	limited, cancel := context.WithTimeout(ctx, g.topic.Conn.Config.RequestTimeout)
	defer cancel()
	if err := g.checkTransactions(limited); err != nil {
		return err
	}
	return checkTopic(limited)
}

// checkTransactions finds out before the first event whether the cluster and the ACLs allow transactions. Delivery is
// never silently downgraded.
func (g *Group) checkTransactions(ctx context.Context) error {
	if g.topic.Flows == 0 { // At-least-once delivery uses no transactions.
		return nil
	}
	if err := g.topic.ChooseProtocol(ctx); err != nil {
		return err
	}
	err := g.committer.reinitialize(ctx)
	if errors.Is(err, kerr.InvalidTransactionTimeout) {
		return diagnosis.Usage.New("relay.delivery",
			fmt.Sprintf("the transaction timeout of %s exceeds the brokers' transaction.max.timeout.ms", g.topic.Conn.Config.TransactionTimeout)).Wrap(err).
			Say("lower kafka.transaction.timeout.ms\nor raise transaction.max.timeout.ms on the brokers\nor set delivery: at-least-once")
	}
	return err
}
