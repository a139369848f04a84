package kafka

import (
	"context"
	"errors"
	"slices"

	"github.com/postrider/postrider/internal/base/health"
	"github.com/postrider/postrider/internal/position"
)

const problemReplaced = "restore"

var errReplaced = errors.New("the inbox's tables were replaced, as when a dump is loaded; restart this consumer when the restore is complete")

// seen is what the last checkpoint has found.
type seen struct {
	server *position.Server // It is nil before the first.
	rows   map[position.Row]int64
}

// inspect compares the database with the last checkpoint's, and holds every partition unless they may go on.
func (m *Member) inspect(ctx context.Context, db position.Database) (map[position.Row]int64, position.Verdict, error) {
	rows, err := m.Positions.Read(ctx, db)
	if err != nil {
		return nil, "", err
	}
	server, err := m.Positions.Server(ctx, db)
	if err != nil {
		return nil, "", err
	}
	verdict := position.GoOn
	if last := m.seen.server; last != nil {
		f := position.Findings{
			SameServer: last.Same(server), SameDatabase: last.Database == server.Database, SameTable: last.SameTable(server),
			Positions: position.AgeOf(m.seen.rows, rows), KeyWaits: slices.ContainsFunc(m.Owned(), (*Partition).hasFailingKeys),
		}
		if verdict = position.Judge(f); verdict == position.GoBack && (!f.SameServer || !f.SameTable) {
			m.Log.Warn("the database has restarted or was replaced; reading again from its positions", "same_server", f.SameServer)
		}
	}
	if m.stopped.Store(verdict == position.Stop); verdict != position.GoOn {
		m.Distrust()
	}
	m.seen = seen{&server, rows}
	m.Applier.Expect(ctx, server) // This comes last, or an event that was taken before could pass on the new server.
	return rows, verdict, nil
}

// reportStop keeps the member in its group. If Run returned, a supervisor would restart it in the middle of the load.
func (m *Member) reportStop() {
	if m.stopped.Load() && m.Health.Report(problemReplaced, health.Outage(errReplaced)) {
		m.Log.Error("the consumer has stopped applying events", "error", errReplaced)
	}
}

func (p *Partition) hasFailingKeys() (failing bool) {
	p.locked(func() { failing = p.assignment != nil && p.backlog.FailingBytes > 0 })
	return failing
}
