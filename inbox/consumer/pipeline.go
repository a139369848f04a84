package consumer

import (
	"context"
	"database/sql"
	"fmt"
	"time"

	"github.com/postrider/postrider/inbox"
)

// Pipeline executes transactions, each of them a list of statements, in their order and in one round trip where it can. It
// returns how many it knows to have committed, which are the first ones. An error says why the next one has not, or that
// the answer was lost: one is the first statement that failed, or that changed no row and must. Without transactions it
// tells whether the connection is of its kind. Package consumerpgx has one.
type Pipeline func(ctx context.Context, conn *sql.Conn, transactions [][]Statement) (committed int, err error)

// claimer is a fence whose notes can be sent before anything is known.
type claimer interface {
	Claim(records []inbox.Record) []inbox.Statement
}

// whole is a transaction that can go in one round trip: events, and the statements that note them in the inbox or fail.
type whole struct {
	notes []Statement
	jobs  []*job
}

// claim makes one transaction of events. It cannot when they have to go step by step.
func (c *Consumer) claim(jobs ...*job) (w whole, can bool) {
	if c.o.Pipeline == nil || c.o.TxOptions != nil || c.repeats.Load() {
		return w, false
	}
	w.jobs = jobs
	records := make([]inbox.Record, 0, len(jobs))
	for _, j := range jobs {
		if !j.pass() {
			records = append(records, j.record)
		}
	}
	if len(records) == 0 {
		return w, true
	}
	fence, can := c.fence.(claimer)
	if !can {
		return w, false
	}
	for _, s := range fence.Claim(records) {
		w.notes = append(w.notes, Statement{Query: s.Query, Args: s.Args})
	}
	return w, len(w.notes) > 0
}

// inOneGo sends transactions in one round trip, with what the handler wants for their events, and returns how many have
// committed. The others go the usual way, step by step, which finds out what was the matter: an event that was applied
// before, a statement that fails, an answer that was lost.
func (c *Consumer) inOneGo(ctx context.Context, all ...whole) (committed int, err error) {
	first := all[0].jobs[0].event
	err = c.guard(ctx, first, func(ctx context.Context) (err error) {
		transactions := make([][]Statement, len(all))
		for i, w := range all {
			statements := w.notes
			for _, j := range w.jobs {
				wanted, err := c.o.StatementHandler(ctx, j.event)
				if err != nil {
					return err
				}
				statements = append(statements, wanted...)
			}
			transactions[i] = statements
		}
		committed, err = c.pipe(ctx, transactions)
		return err
	})
	if err != nil {
		c.log(first).Debug("pipeline failed; falling back to individual statements", "transactions", len(all), "committed", committed, "error", err)
	}
	return committed, err
}

// inTurn applies a worker's events in a transaction each, all of them in one round trip. What has not committed is left to
// be handled one by one.
func (c *Consumer) inTurn(ctx context.Context, entries []entry) {
	all := make([]whole, len(entries))
	for i := range entries {
		var can bool
		if all[i], can = c.claim(entries[i].job); !can {
			return
		}
	}
	began := time.Now()
	ends := make([]func(error), len(entries))
	for i := range entries {
		_, ends[i] = c.o.Hooks.start(ctx, entries[i].event)
	}
	committed, err := c.inOneGo(ctx, all...)
	took := time.Since(began) / time.Duration(len(entries))
	for i := range entries {
		if i >= committed {
			ends[i](err)
			continue
		}
		ends[i](nil)
		c.conclude(entries[i].lane.p, entries[i].job, true, nil, took)
	}
}

// pipe sends transactions over a connection of the pool.
func (c *Consumer) pipe(ctx context.Context, transactions [][]Statement) (committed int, err error) {
	conn, err := c.o.DB.Conn(ctx)
	if err != nil {
		return 0, err
	}
	defer func() { _ = conn.Close() }()
	return c.o.Pipeline(ctx, conn, transactions)
}

// checkPipeline tells at the start when the pipeline is for another driver.
func (c *Consumer) checkPipeline(ctx context.Context) error {
	if c.o.Pipeline == nil {
		return nil
	}
	if _, err := c.pipe(ctx, nil); err != nil {
		return fmt.Errorf("use Options.Pipeline with Options.DB: %w", err)
	}
	return nil
}
