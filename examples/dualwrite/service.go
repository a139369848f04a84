package main

import (
	"context"
	"database/sql"
	"fmt"
	"log"

	"github.com/postrider/postrider/outbox"
)

// creditLimit is the highest amount that the orders table accepts.
const creditLimit = 100_000

type order struct {
	ID     string
	Amount int
}

// event is the payload of the order's OrderCreated event.
func (o order) event() []byte {
	return fmt.Appendf(nil, `{"orderId":%q,"amount":%d}`, o.ID, o.Amount)
}

// service is the order service, which runs in a child process. It knows nothing of the fault schedule.
type service struct {
	childConfig
	db     *sql.DB
	kafka  *producer
	outbox *outbox.Writer
	log    *log.Logger
	// reach reports a step and waits for the parent, which may kill the process instead of answering.
	reach func(step)
}

// runService places the orders that the parent sends, one at a time.
func runService(ctx context.Context, c childConfig, p *parent) error {
	chosen, err := findStrategy(c.Strategy)
	if err != nil {
		return err
	}
	db, err := openDatabase(ctx, c.Tables.URL)
	if err != nil {
		return err
	}
	defer db.Close()
	s := &service{childConfig: c, db: db, log: p.log, reach: p.reach}
	if chosen.relayed {
		s.outbox = outbox.New(c.Tables.Dialect, outbox.Options{Table: c.Tables.Outbox})
	} else if s.kafka, err = newProducer(ctx, c, chosen.transactional, func() { p.reach(afterAck) }); err != nil {
		return err
	}
	p.report(message{}) // ready
	for request := range p.messages {
		var answer message
		if err := chosen.place(ctx, s, request.Order); err != nil {
			answer.Error = err.Error()
		}
		p.report(answer)
	}
	return nil
}

func (s *service) saveOrder(ctx context.Context, tx *sql.Tx, o order) error {
	values := "(?, ?)"
	if s.Tables.Dialect == outbox.Postgres {
		values = "($1, $2)"
	}
	_, err := tx.ExecContext(ctx, "INSERT INTO "+s.Tables.Orders+" (id, amount) VALUES "+values, o.ID, o.Amount)
	return err
}

func (s *service) deleteOrder(ctx context.Context, o order) error {
	id := "?"
	if s.Tables.Dialect == outbox.Postgres {
		id = "$1"
	}
	_, err := s.db.ExecContext(ctx, "DELETE FROM "+s.Tables.Orders+" WHERE id = "+id, o.ID)
	return err
}
