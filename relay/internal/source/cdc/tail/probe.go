package tail

import (
	"context"
	"errors"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/postrider/postrider/relay/internal/share"
	"github.com/postrider/postrider/relay/internal/source/db"
	"github.com/postrider/postrider/relay/internal/task"
)

const (
	probeEvery = 100 * time.Millisecond
	// probeShare keeps the probe to a fortieth of one connection's time.
	probeShare = 40
	// A probe that takes longer than this is no better than polling.
	probeLimit     = 500 * time.Millisecond
	tablesPerProbe = 50
)

// ProbeIdleAfter is Follower.IdleAfter for a probe. It cannot see a transaction that commits after one with a higher id.
const ProbeIdleAfter = 10 * time.Second

var errProbeSlow = errors.New("the probe is slower than polling")

// Table is a table whose highest id changes with an insert.
type Table struct {
	Database  string // tables with the same one can be read in one statement
	HighestID string // a SELECT
	Query     db.Query
	Shared    *share.Set
}

// probe reads the highest ids of all idle outboxes of a database together, which costs far less than a poll of each.
type probe struct {
	mu      sync.Mutex
	watched []*watched
}

type watched struct {
	Table
	highest   string // only the probe's goroutine changes it
	committed func()
	fail      context.CancelCauseFunc
}

// Watch is a Follower's Watch for a table without a change log.
func (t Table) Watch(ctx context.Context, ready, committed func()) error {
	// Alone first, so that a table that is locked or gone stays out of the others' statement.
	rows, err := t.Query(ctx, "SELECT ("+t.HighestID+")")
	if err != nil {
		return err
	}
	p, release, _ := share.Get(t.Shared, t.Database, func() (*probe, func(), error) {
		p := new(probe)
		return p, task.Background(share.ForAll(context.WithoutCancel(ctx)), p.run), nil
	})
	defer release()
	watching, fail := context.WithCancelCause(ctx)
	defer fail(nil)
	w := &watched{Table: t, highest: rows[0][0].String, committed: committed, fail: fail}
	ready()
	p.mu.Lock()
	p.watched = append(p.watched, w)
	p.mu.Unlock()
	<-watching.Done()
	p.mu.Lock()
	defer p.mu.Unlock()
	p.watched = slices.DeleteFunc(p.watched, func(other *watched) bool { return other == w })
	return context.Cause(watching)
}

func (p *probe) run(ctx context.Context) {
	var last time.Duration
	for pause := probeEvery; task.Sleep(ctx, pause); {
		p.mu.Lock()
		all := slices.Clone(p.watched)
		p.mu.Unlock()
		began := time.Now()
		overdue := time.AfterFunc(probeLimit, func() { failAll(all, errProbeSlow) })
		for tables := range slices.Chunk(all, tablesPerProbe) {
			p.read(ctx, tables)
		}
		overdue.Stop()
		took := time.Since(began)
		pause, last = min(max(probeEvery, probeShare*min(took, last)), probeLimit), took // one slow round says little
	}
}

func (p *probe) read(ctx context.Context, tables []*watched) {
	columns := make([]string, len(tables))
	for i, w := range tables {
		columns[i] = "(" + w.HighestID + ")"
	}
	rows, err := tables[0].Query(ctx, "SELECT "+strings.Join(columns, ", "))
	if err != nil {
		failAll(tables, err)
		return
	}
	p.mu.Lock() // committed must not be called once Watch has returned
	defer p.mu.Unlock()
	for i, w := range tables {
		if now := rows[0][i].String; now != w.highest && slices.Contains(p.watched, w) {
			w.highest = now
			w.committed()
		}
	}
}

// failAll returns outboxes to their own polling until they watch again.
func failAll(tables []*watched, err error) {
	for _, w := range tables {
		w.fail(err)
	}
}
