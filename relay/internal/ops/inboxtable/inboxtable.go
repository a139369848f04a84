// Package inboxtable asks a consumer's database what a group has done with events.
package inboxtable

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/twmb/franz-go/pkg/kgo"

	_ "github.com/postrider/postrider/inbox/consumer" // It sets consumerlink.Identify.
	"github.com/postrider/postrider/internal/base/diagnosis"
	"github.com/postrider/postrider/internal/inbox/consumerlink"
	"github.com/postrider/postrider/outbox"
	"github.com/postrider/postrider/relay/internal/source/db"
	"github.com/postrider/postrider/relay/internal/source/table/sqlstore"
)

// maxIDs is how many ids one statement names.
const maxIDs = 1000

// Identity is how a consumer with default options knows a record.
type Identity = consumerlink.Identity

// Identify takes a record of an event topic. The id in an inbox is not always the outbox's: some header formats quote it.
func Identify(r *kgo.Record) Identity { return consumerlink.Identify(r) }

// State is what the inbox's tables say of an event.
type State uint8

// The states.
const (
	Absent  State = iota
	Parked        // It is in a retry, replay or dead-letter topic, or its record is lost.
	Applied       // A discarded or skipped event has the same row.
)

// Group is one group's rows in the standard inbox tables.
type Group struct {
	Name  string
	Table *sqlstore.Admin // on the consumer's database; see ops.PoolTable
}

// Lookup returns the state of each event, in the same order.
func (g Group) Lookup(ctx context.Context, events []Identity) ([]State, error) {
	ids := make([]string, 0, len(events))
	for _, e := range events {
		ids = append(ids, e.ID, e.BareID)
	}
	found := make(map[string]State, len(ids))
	// An event moves from the first table to the second, so in this order it cannot slip through.
	if err := g.find(ctx, "inbox_parked", "event_id", ids, func(row db.Row) { found[row[0].String] = Parked }); err != nil {
		return nil, err
	}
	if err := g.find(ctx, "inbox_events", "event_id", ids, func(row db.Row) { found[row[0].String] = Applied }); err != nil {
		return nil, err
	}
	states := make([]State, len(events))
	for i, e := range events {
		states[i] = max(found[e.ID], found[e.BareID])
	}
	return states, nil
}

// storable is false for an id that no inbox holds, and that a database might refuse as an argument.
func storable(id string) bool {
	return id != "" && utf8.ValidString(id) && !strings.Contains(id, "\x00")
}

func (g Group) where() string { return " WHERE consumer_group = " + g.Table.Param(1) }

// unlessPresent ends an INSERT that leaves existing rows alone.
func (g Group) unlessPresent() string {
	if g.Table.Engine == string(outbox.MySQL) {
		return " ON DUPLICATE KEY UPDATE consumer_group = consumer_group"
	}
	return " ON CONFLICT DO NOTHING"
}

// hasEvents orders its query so that it uses the primary key. A scan would first read the rows of older groups.
func (g Group) hasEvents(ctx context.Context, table string) (bool, error) {
	rows, err := g.Table.Query(ctx, "SELECT 1 FROM "+table+g.where()+" ORDER BY event_id LIMIT 1", g.Name)
	return len(rows) > 0, explain(table, err)
}

// find passes on the rows that a table has for the ids.
func (g Group) find(ctx context.Context, table, columns string, ids []string, each func(db.Row)) error {
	if has, err := g.hasEvents(ctx, table); !has {
		return err
	}
	ids = slices.DeleteFunc(slices.Clone(ids), func(id string) bool { return !storable(id) })
	for some := range slices.Chunk(ids, maxIDs) {
		where, args := g.among(some)
		rows, err := g.Table.Query(ctx, "SELECT "+columns+" FROM "+table+where, args...)
		if err != nil {
			return explain(table, err)
		}
		for _, row := range rows {
			each(row)
		}
	}
	return nil
}

func (g Group) among(ids []string) (where string, args []any) {
	params := make([]string, len(ids))
	args = append(make([]any, 0, len(ids)+1), g.Name)
	for i, id := range ids {
		params[i], args = g.Table.Param(i+2), append(args, id)
	}
	group := g.Table.Param(1)
	if g.Table.Engine == string(outbox.Postgres) {
		// The subquery hides the name from the planner, which would scan a group that its statistics lack.
		group = "(SELECT " + group + "::text)"
	}
	return " WHERE consumer_group = " + group + " AND event_id IN (" + strings.Join(params, ", ") + ")", args
}

// Horizon returns the time before which the group's rows may be pruned, or zero.
func (g Group) Horizon(ctx context.Context) (time.Time, error) {
	rows, err := g.Table.Query(ctx, "SELECT "+g.Table.DB().RFC3339("horizon")+" FROM inbox_horizon"+g.where(), g.Name)
	if len(rows) == 0 {
		return time.Time{}, explain("inbox_horizon", err)
	}
	return time.Parse(time.RFC3339Nano, rows[0][0].String)
}

// explain is for a query. An auditor's user should get no more than it needs.
func explain(table string, err error) error { return explainAs("SELECT", table, err) }

func explainChange(table string, err error) error {
	return explainAs("SELECT, INSERT, UPDATE and DELETE", table, err)
}

func explainAs(privileges, table string, err error) error {
	switch {
	case err == nil:
		return nil
	case db.NoTable(err):
		return diagnosis.NotFound.New("table "+table, "is missing").Wrap(err).
			Say("check that this is the consumer's database\nif that is new, run ").Run("postrider schema apply --only inbox")
	case db.Denied(err):
		return diagnosis.Permission.New("table "+table, "permission denied").Wrap(err).
			Say("grant this user " + privileges + " on the inbox's tables")
	}
	return fmt.Errorf("%s: %w", table, err)
}
