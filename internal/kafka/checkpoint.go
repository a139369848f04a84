package kafka

import (
	"context"
	"slices"
	"time"

	"github.com/postrider/postrider/internal/position"
)

const (
	// checkpointEvery is how often positions are saved, unless offsets are to be committed more often.
	checkpointEvery = time.Second
	// lastCheckpointTimeout bounds the checkpoint before a partition is given up. If it fails, the inbox skips what is read again.
	lastCheckpointTimeout = 2 * time.Second
	// maxPasses is enough to go back, find a row missing, insert it, and raise one that another member has inserted first.
	maxPasses = 4
)

// keepPositions runs the checkpoints. An idle member runs them too, so that it notices a restore.
func (m *Member) keepPositions(ctx context.Context) {
	ticks := time.NewTicker(min(checkpointEvery, m.CommitInterval))
	defer ticks.Stop()
	for m.Positions != nil {
		select {
		case <-ctx.Done():
			return
		case <-m.assignments: // Its commit waits for a tick: with Latest, it would make other members' partitions count as new.
			m.checkpoint(ctx, m.Owned())
		case <-ticks.C:
			if m.checkpoint(ctx, m.Owned()); m.hasStarted.Swap(false) || m.CommitInterval <= checkpointEvery {
				signal(m.saves)
			}
		}
	}
}

func signal(c chan<- struct{}) {
	select {
	case c <- struct{}{}:
	default:
	}
}

// saveLast saves what partitions have finished before they are given up.
func (m *Member) saveLast(ctx context.Context, leaving []*Partition) {
	ctx, cancel := context.WithTimeout(ctx, lastCheckpointTimeout)
	defer cancel()
	changed := slices.DeleteFunc(slices.Clone(leaving), func(p *Partition) (unchanged bool) {
		p.locked(func() {
			unchanged = p.assignment == nil || p.assignment.held || p.assignment.saved == p.backlog.Offset()
		})
		return unchanged
	})
	if len(changed) > 0 {
		m.running.Go(func() { m.checkpoint(ctx, changed); cancel() })
		<-ctx.Done()
	}
}

// checkpoint saves the positions once. The Applier reports its failure, and the next checkpoint repeats it.
func (m *Member) checkpoint(ctx context.Context, parts []*Partition) {
	select {
	case m.checkpoints <- struct{}{}:
		defer func() { <-m.checkpoints }()
	case <-ctx.Done():
		return
	}
	defer m.reportStop()
	for pass := 0; pass < maxPasses && (pass == 0 || len(parts) > 0) && !m.stopped.Load(); pass++ {
		parts = m.pass(ctx, parts)
	}
}

// pass inspects the database, writes the partitions' claims, and returns the partitions that need another pass.
func (m *Member) pass(ctx context.Context, parts []*Partition) (again []*Partition) {
	var rows map[position.Row]int64
	var verdict position.Verdict
	claims := map[*Partition]claim{}
	committed := m.Applier.Connect(ctx, func(ctx context.Context, db position.Database) (err error) {
		for _, p := range parts { // An outage during the wait for the connection voids what was finished before it.
			if c, takesPart := p.claim(); takesPart {
				claims[p] = c
			}
		}
		if rows, verdict, err = m.inspect(ctx, db); verdict == position.GoOn {
			rows, err = m.writeClaims(ctx, db, claims, rows)
		}
		return err
	})
	if !committed {
		return nil
	} else if verdict != position.GoOn {
		return m.Owned()
	}
	m.seen.rows = rows
	m.rows.Store((*Rows)(&rows))
	for _, p := range parts {
		if c, claimed := claims[p]; claimed && p.settle(c, rows) {
			again = append(again, p)
		}
	}
	return again
}

// writeClaims returns the rows as they stand afterwards.
func (m *Member) writeClaims(ctx context.Context, db position.Database, claims map[*Partition]claim, rows map[position.Row]int64) (map[position.Row]int64, error) {
	inserts, rises := map[position.Row]int64{}, map[position.Row]position.Rise{}
	for _, c := range claims {
		if c.To > c.From && c.From == position.None {
			inserts[c.name] = c.To
		} else if c.To > c.From {
			rises[c.name] = c.Rise
		}
	}
	if _, known := rows[position.SinceRow]; !known && len(claims) > 0 {
		inserts[position.SinceRow] = time.Now().UnixMilli()
	}
	if len(inserts)+len(rises) == 0 {
		return rows, nil
	}
	if err := m.Positions.Insert(ctx, db, inserts); err != nil {
		return nil, err
	}
	if err := m.Positions.Raise(ctx, db, rises); err != nil {
		return nil, err
	}
	return m.Positions.Read(ctx, db)
}
