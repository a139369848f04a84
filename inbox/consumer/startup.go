package consumer

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/postrider/postrider/inbox"
	"github.com/postrider/postrider/internal/backlog/failure"
	"github.com/postrider/postrider/internal/base/wait"
	"github.com/postrider/postrider/internal/inbox/txn"
	"github.com/postrider/postrider/internal/kafka"
)

// maxRejections is more than one because a single broken connection looks like a rejection.
const maxRejections = 5

// awaitTables checks the tables as soon as the database answers.
func (a *applier) awaitTables(ctx context.Context) error {
	var state tries
	defer state.waiting.Release()
	for ctx.Err() == nil {
		result := a.pool.Run(ctx, nil, func(ctx context.Context, _ *txn.Tx) error {
			if err := a.checkTables(ctx); err != nil {
				return err
			}
			if err := a.checkPositions(ctx); err != nil {
				return err
			}
			return a.qualifyTables(ctx)
		})
		if result.Err == nil || ctx.Err() != nil {
			return nil
		}
		result.Phase, result.Disconnected = failure.Startup, !errors.Is(result.Err, failure.ErrPoolFull) && a.pool.Ping(ctx, txn.PingTimeout) != nil
		message := "database rejected the consumer's startup check; retrying"
		if action, _ := failure.Decide(result, failure.History{}, time.Now(), 0); action != failure.Fail {
			state.failures, message = 0, "database unavailable; retrying"
		} else if state.failures++; state.failures == maxRejections || errors.Is(result.Err, inbox.ErrNoUniqueKey) {
			return result.Err
		}
		wait.For(ctx.Done(), a.reportOwnFailure(ctx, &state, result.Err, message))
	}
	return nil
}

func (a *applier) checkTables(ctx context.Context) error {
	began := false
	err := a.pool.WithOwn(ctx, func(db *txn.Own) error {
		if err := db.Begin(ctx); err != nil {
			return err
		}
		began = true
		return a.Fence.Check(ctx, db)
	})
	if !began { // The fence explains a wrong dialect or an empty database, and the checks below explain their own tables.
		err = a.Fence.Check(ctx, a.DB)
	}
	if err != nil {
		return err
	}
	if _, err := a.parkedKeys(ctx, ""); err != nil {
		return fmt.Errorf("%w; if the table is missing, run postrider schema apply --only inbox, or set "+
			"Options.ParkedTable to its schema-qualified name (the Hold policy does not need it)", err)
	}
	if a.Pipeline == nil {
		return nil
	}
	conn, err := a.DB.Conn(ctx)
	if err != nil {
		return err
	}
	defer conn.Close()
	if _, err := a.Pipeline(ctx, conn, nil); err != nil {
		return fmt.Errorf("use Options.Pipeline with Options.DB: %w", err)
	}
	return nil
}

// Prepare loads the parked keys of a new partition's topic.
func (a *applier) Prepare(p *kafka.Partition) bool {
	var state tries
	defer state.waiting.Release()
	for !a.isOwnTopic(p.At.Topic) {
		result := a.pool.Run(p.Ctx, nil, func(ctx context.Context, _ *txn.Tx) error { return a.loadParked(ctx, p.At.Topic) })
		if a.noticeOutage(p.Ctx, result); result.Err == nil {
			break
		} else if wait.For(p.Ctx.Done(), a.reportOwnFailure(p.Ctx, &state, result.Err, "partition is waiting for the database")) {
			return false
		}
	}
	return true
}

// reportOwnFailure reports the failure of work that involves no handler, and returns the pause before its next try.
func (a *applier) reportOwnFailure(ctx context.Context, state *tries, err error, message string) time.Duration {
	if errors.Is(err, failure.ErrPoolFull) || errors.Is(err, failure.ErrRestarting) { // The pool's monitor or the checkpoint reports it.
		return 0
	} else if ctx.Err() == nil && a.health.ReportWait(ctx, &state.waiting, problemDatabase, err) {
		a.Logger.Error(message, "error", err)
	}
	state.waits++
	return a.backoff.Pause(state.waits)
}
