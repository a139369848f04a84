package kafka

import (
	"context"
	"errors"
	"maps"
	"strings"
	"time"
)

// strangersTake bounds one look for transactions of relays that are gone.
const strangersTake = 10 * time.Second

// endStrangers ends what relays that are gone have open, each time the members have changed or lanes were taken over, until ctx
// ends: readers of committed records would wait for the transactions' timeout. These are not only the lanes' last owners: a relay
// may have given a lane up with a transaction that it could not end, and be gone when the lane's note names another.
func (g *Group) endStrangers(ctx context.Context) {
	for {
		select {
		case <-g.moved:
		case <-ctx.Done():
			return
		}
		for pause := firstPause; ctx.Err() == nil; pause = min(2*pause, longestPause) {
			err := g.fenceStrangers(ctx)
			if err == nil {
				break
			}
			g.log.Debug("cannot list the transactions of relays that left the group; retrying", "error", err.Error())
			_ = rest(ctx, pause)
		}
	}
}

// endLater leaves it to endStrangers to end what the owners have open whose lanes this relay takes: soon their notes are gone.
func (g *Group) endLater(noted []left) {
	for _, n := range g.unfenced(noted) {
		g.mu.Lock()
		g.former[n.Run] = n
		g.mu.Unlock()
		g.lookForStrangers()
	}
}

func (g *Group) lookForStrangers() {
	select {
	case g.moved <- struct{}{}:
	default:
	}
}

// fenceStrangers ends open transactions of runs that are no members, whether they were ever noted as owners or not:
// a relay that died before it was noted may have left one.
func (g *Group) fenceStrangers(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, g.lend.stretch(strangersTake))
	defer cancel()
	noted, err := g.offsetFetch(ctx, allLanes(g.o.Lanes), false)
	if err != nil {
		return err
	}
	g.mu.Lock()
	former := g.former
	g.former = map[string]note{}
	g.mu.Unlock()
	for _, n := range former {
		noted = append(noted, left{note: n})
	}
	prefix := g.topic + "/"
	open, silent := g.listTransactions(ctx, prefix, "Ongoing")
	for id := range open {
		run, _, _ := strings.Cut(strings.TrimPrefix(id, prefix), "/")
		noted = append(noted, left{note: note{Run: run, Flows: 1}}) // behind what it noted itself, if it did
	}
	if err := errors.Join(silent, g.fenceDead(ctx, noted)); err != nil {
		g.mu.Lock()
		defer g.mu.Unlock()
		maps.Copy(g.former, former)
		return err
	}
	return nil
}
