//go:build synctests

package consumersim

import (
	"context"
	"database/sql"
	"database/sql/driver"
	"math/rand/v2"
	"time"

	"github.com/postrider/postrider/inbox/consumer"
)

// Both releases of the service handle the first type and ignore the second. Only the new one knows the third.
const knownType, ignoredType, newType = "Known", "Ignored", "New"

// Only a scenario with a poison event has the timeout, which would otherwise hide a deadlock on the pool.
const handlerTimeout, timeoutGrace = 15 * time.Second, 10 * time.Second

// deployment is how the service of a scenario is set up and changed.
type deployment struct {
	deployAt   time.Duration // Processes that start later run the new release.
	pool       int           // Zero is unlimited.
	commitRate float64       // The rate of commits that are slow, or whose answer is lost.
	types      map[string]string
	poison     map[string]func(context.Context) error // These events fail until an operator replays them.
}

type fieldErrors []string

func (fieldErrors) Error() string { return "invalid fields" }

func newDeployment(s scenario) deployment {
	r := rand.New(rand.NewPCG(s.seed, 13))
	d := deployment{types: map[string]string{}, poison: map[string]func(context.Context) error{}}
	if r.IntN(2) == 0 {
		d.deployAt = time.Duration(r.Int64N(int64(s.span)))
	}
	if r.IntN(2) == 0 {
		d.pool = 1 + r.IntN(5)
	}
	if r.IntN(2) == 0 {
		d.commitRate = r.Float64() * 0.1
	}
	for n := range s.events {
		d.types[eventID(n)] = []string{ignoredType, newType, knownType}[min(r.IntN(10), 2)]
	}
	if s.policy != consumer.Hold && r.IntN(2) == 0 {
		d.poison[eventID(r.IntN(s.events))] = []func(context.Context) error{
			interrupted,
			func(context.Context) error { return driver.ErrBadConn },
			func(context.Context) error { return fieldErrors{"quantity"} },
		}[r.IntN(3)]
	}
	return d
}

// route calls the handler if the process's release has one for the event's type.
func (p *process) route(ctx context.Context, e consumer.Event, handler func() error) error {
	handle := func(ctx context.Context, _ *sql.Tx, e consumer.Event, _ int) error {
		if poison := p.w.poison[e.ID]; poison != nil && !p.w.repaired.Load() {
			return poison(ctx)
		}
		if p.w.pool > 1 { // A lookup outside the transaction needs a second connection.
			if err := p.db.PingContext(ctx); err != nil {
				return err
			}
		}
		return handler()
	}
	registrations := []consumer.Registration{consumer.On(knownType, handle), consumer.Ignore(ignoredType)}
	if p.upgraded {
		registrations = append(registrations, consumer.On(newType, handle))
	}
	return consumer.TypesOr(consumer.RetryUnknown, registrations...)(ctx, nil, e)
}

func (p *process) handleByType(ctx context.Context, tx *sql.Tx, e consumer.Event) error {
	return p.route(ctx, e, func() error { return p.handle(ctx, tx, e) })
}

func (p *process) wantByType(ctx context.Context, e consumer.Event) (statements []consumer.Statement, err error) {
	err = p.route(ctx, e, func() (err error) { statements, err = p.want(ctx, e); return err })
	return statements, err
}
