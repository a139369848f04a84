package kafka

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/postrider/postrider/relay"
	sharing "github.com/postrider/postrider/relay/internal/share"
)

// openAll opens lanes as they are assigned, and notes offsets now and then, until ctx ends.
func (g *Group) openAll(ctx context.Context) {
	const every = 5 * time.Second
	tick := time.NewTicker(sharing.Interval(ctx, every))
	defer tick.Stop()
	// One of these is nil at any time, so that an idle relay has no timer running.
	var due <-chan time.Time
	stale := g.retire
	pause := firstPause
	g.patience = firstPatience
	for ctx.Err() == nil {
		again := false
		attempt, lanes, m := g.nextOpening(ctx)
		if len(lanes) > 0 {
			began := time.Now()
			if err := g.open(attempt, lanes, m); err != nil && attempt.Err() == nil {
				lanes = slices.DeleteFunc(slices.Clone(lanes), g.owns)
				g.log.Warn("cannot take over lanes; retrying", "lanes", lanes, "error", err.Error())
				g.doubt(err)
				again = true
				if time.Since(began) >= g.patience { // what did not answer may only be slow
					g.patience = min(2*g.patience, max(g.lend.cfg.requestTimeout, firstPatience))
				}
			} else {
				g.patience = firstPatience
			}
			again = again || attempt.Err() != nil
		}
		g.endOpening()
		if !again {
			pause = firstPause
			select {
			case <-ctx.Done():
			case <-g.work:
			case <-stale:
				stale, due = nil, time.After(retireAfter)
			case <-due:
				stale, due = g.retire, nil
				g.retireProgress(ctx)
			case <-tick.C:
				own, quiet := g.ownLanes(every)
				g.keepLows(own)
				g.noteChanges(ctx, quiet)
			}
			continue
		}
		select {
		case <-ctx.Done():
		case <-g.work:
		case <-time.After(pause):
		}
		pause = min(2*pause, longestPause)
	}
}

// Pauses between attempts to take lanes over.
const (
	firstPause   = 50 * time.Millisecond
	longestPause = 3 * time.Second
)

// firstPatience is how long the first attempt to take lanes over waits for each answer; where that was
// not enough the next waits twice as long, up to request.timeout.ms.
const firstPatience = 2 * time.Second

// asked bounds the wait for one answer of a take-over.
func (g *Group) asked(ctx context.Context, ask func(context.Context) error) error {
	within, cancel := g.lend.step(ctx, g.patience)
	defer cancel()
	return ask(within)
}

// positions is offsetFetch for a take-over.
func (g *Group) positions(ctx context.Context, lanes []int32, stable bool) (out []left, err error) {
	err = g.asked(ctx, func(ctx context.Context) error {
		out, err = g.offsetFetch(ctx, lanes, stable)
		return err
	})
	return out, err
}

// ownLanes are the lanes that are open, and those of them that sent nothing for so long: the others' transactions have
// noted what is to be noted, and would put their progress into records while a note is written.
func (g *Group) ownLanes(quietFor time.Duration) (own, quiet []int32) {
	g.mu.Lock()
	defer g.mu.Unlock()
	own = sorted(g.own)
	for _, lane := range own {
		if l := g.logs[lane]; l == nil || time.Since(l.at) >= quietFor {
			quiet = append(quiet, lane)
		}
	}
	return own, quiet
}

// nextOpening says which lanes are assigned and not open, under which membership.
func (g *Group) nextOpening(ctx context.Context) (attempt context.Context, lanes []int32, m member) {
	g.mu.Lock()
	defer g.mu.Unlock()
	for lane := range g.have {
		if !g.own[lane] {
			lanes = append(lanes, lane)
		}
	}
	slices.Sort(lanes)
	attempt, g.undo = context.WithCancel(ctx)
	g.opening = lanes
	return attempt, lanes, g.membership()
}

func (g *Group) endOpening() {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.undo()
	g.undo, g.opening = nil, nil
	g.notify()
}

// awaitOpening waits until none of the lanes is being taken over. A relay that sends at least once may already have
// events of them under way, which are waited for there.
func (g *Group) awaitOpening(ctx context.Context, lanes []int32) {
	for ctx.Err() == nil {
		g.mu.Lock()
		busy := slices.ContainsFunc(lanes, func(lane int32) bool { return slices.Contains(g.opening, lane) })
		changed := g.changed
		g.mu.Unlock()
		if !busy {
			return
		}
		select {
		case <-changed:
		case <-ctx.Done():
		}
	}
}

// open takes lanes over: what earlier owners had open is ended, what they had sent is marked, the lanes are
// read, and this relay is noted as their owner. With an error some may be open: those that answered.
func (g *Group) open(ctx context.Context, lanes []int32, m member) error {
	taken, ends, silent := g.barrier(ctx, lanes)
	if len(taken) > 0 {
		if err := g.take(ctx, taken, ends, m); err != nil {
			return err
		}
	}
	if silent != nil {
		g.startOver(ctx, silent)
	}
	return silent
}

// take is the part of open behind the barrier.
func (g *Group) take(ctx context.Context, taken []relay.TakenLane, ends []int64, m member) error {
	g.calls <- struct{}{}
	err := g.keeper.Take(ctx, taken)
	<-g.calls
	if err != nil {
		return err
	}
	lanes := make([]int32, len(taken))
	for i := range taken {
		lanes[i] = taken[i].Lane
	}
	g.mu.Lock()
	for i, lane := range lanes {
		g.logs[lane] = &laneLog{next: ends[i]}
		g.lows[lane] = taken[i].Low
		g.late[lane] = true
	}
	g.mu.Unlock()
	g.keepLows(lanes)
	// Inherited rows are saved before the offset moves past the progress that lists them.
	if err = g.saveUnmarked(ctx, lanes); err == nil {
		err = g.noteOwner(ctx, lanes, m)
	}
	g.mu.Lock()
	var gone, back []int32
	since := time.Now()
	for _, lane := range lanes {
		delete(g.late, lane)
		at, have := g.have[lane]
		switch {
		case g.id != m.id || !slices.Contains(g.opening, lane): // lost meanwhile
			gone = append(gone, lane)
		case err != nil || !have: // or revoked, and waited for
			back = append(back, lane)
		default:
			g.own[lane] = true
			if at.Before(since) {
				since = at
			}
		}
	}
	if open := len(lanes) - len(gone) - len(back); open > 0 {
		g.o.Hooks.TookOver(open, time.Since(since))
	}
	g.notify()
	g.mu.Unlock()
	g.lose(gone)
	g.giveBack(ctx, back)
	return err
}

// giveBack gives up lanes that are this relay's and were not noted as such, most often because it stops or because they
// are to go to another relay.
func (g *Group) giveBack(ctx context.Context, lanes []int32) {
	if len(lanes) == 0 {
		return
	}
	within, cancel := context.WithTimeout(context.WithoutCancel(ctx), g.o.GiveTimeout)
	defer cancel()
	g.calls <- struct{}{}
	g.keeper.Give(within, lanes)
	<-g.calls
}

// startOver gives up the client for single requests after an error that is no broker's answer. It remembers which broker
// is the group's coordinator until one says otherwise, and a broker that is gone says nothing.
func (g *Group) startOver(ctx context.Context, err error) {
	var answer *kerr.Error
	if ctx.Err() == nil && !errors.As(err, &answer) {
		g.lend.renew(g.lend.current(), err.Error())
	}
}
