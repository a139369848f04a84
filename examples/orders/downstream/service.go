// Package downstream is what stands behind the order service: inventory, points, risk, fulfilment and search, each with
// tables of its own and a change of its own for an event. It says what is to be written and writes nothing. It refuses to
// know how events arrive, and that they may arrive twice: who writes has the inbox's note in the same transaction.
package downstream

import (
	"context"
	"database/sql"
	"embed"
	"fmt"

	"github.com/postrider/postrider/examples/orders/database"
	"github.com/postrider/postrider/examples/orders/event"
	"github.com/postrider/postrider/inbox/consumer"
	"github.com/postrider/postrider/outbox"
)

// Names are the services, in the order in which they are shown.
func Names() []string { return []string{"inventory", "points", "risk", "fulfilment", "search"} }

//go:embed sql
var files embed.FS

// Statement is one that a service wants executed.
type Statement = consumer.Statement

// Service is one of them: what it wants written for an event. One that is nil has nothing to do.
type Service struct {
	Name      string
	Table     string // has one row or more for each order that was applied, by order_no
	Created   func(e event.Created) []Statement
	Paid      func(e event.Changed) []Statement
	Failed    func(e event.Changed) []Statement
	Cancelled func(e event.Changed) []Statement
}

// New returns the service of a name, on a kind of database.
func New(name string, d outbox.Dialect) (*Service, error) {
	s := statements{d}
	switch name {
	case "inventory":
		return inventory(s), nil
	case "points":
		return points(s), nil
	case "risk":
		return risk(s), nil
	case "fulfilment":
		return fulfilment(s), nil
	case "search":
		return search(s), nil
	}
	return nil, fmt.Errorf("unknown service %q; use one of %v", name, Names())
}

// Open returns a service and its database, in which it makes its tables where they are missing.
func Open(ctx context.Context, set *database.Set, name string) (*Service, *database.DB, error) {
	s, err := New(name, set.Dialect())
	if err != nil {
		return nil, nil, err
	}
	tables, err := files.ReadFile("sql/" + name + ".sql")
	if err != nil {
		return nil, nil, err
	}
	db, err := set.Of(ctx, name, database.Tables(tables))
	return s, db, err
}

// Applied counts the orders that the service has applied, in its own table.
func (s *Service) Applied(ctx context.Context, db *sql.DB) (n int, err error) {
	err = db.QueryRowContext(ctx, `SELECT COUNT(DISTINCT order_no) FROM `+s.Table).Scan(&n)
	if err != nil {
		return 0, fmt.Errorf("count effects of %s: %w", s.Name, err)
	}
	return n, nil
}

// statements writes SQL for a dialect.
type statements struct{ dialect outbox.Dialect }

func (s statements) sql(query string) string { return database.Rebind(s.dialect, query) }

// add is a statement that adds rows.
func add(query string, args ...any) []Statement { return []Statement{{Query: query, Args: args}} }

// change is a statement that must change something: what is to be changed was made by an event that came before, since
// events of an order come in order.
func change(query string, args ...any) []Statement {
	return []Statement{{Query: query, Args: args, MustChange: true}}
}
