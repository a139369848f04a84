package main

import (
	"context"
	"fmt"
	"strings"

	"github.com/postrider/postrider/internal/base/diagnosis"
	"github.com/postrider/postrider/relay/internal/ops"
	"github.com/postrider/postrider/relay/internal/ops/deadletters"
)

// discards returns those that the group's dead-letter topic still has.
func (g *openGroup) discards(ctx context.Context) ([]deadletters.Discard, error) {
	topic, err := g.deadLetters(ctx)
	if err != nil {
		return nil, err
	}
	defer topic.Close()
	found, err := topic.Discards(ctx, g.group)
	if ops.NoTopic(err) {
		return nil, nil
	}
	return found, err
}

// keepsNoPositions tells a consumer that does without them from a database that is not the group's.
func (g *openGroup) keepsNoPositions(ctx context.Context) bool {
	topics, unseen := g.Topics()
	used, _ := g.inbox().HasRows(ctx)
	return used && len(topics)+len(unseen) == 0
}

// repeatDiscards returns the ids of the discards that this database lacked. It must precede anything that lets a waiting
// consumer go on. It writes to the database, because a consumer would read an event before a discard in its replay topic.
func (g *openGroup) repeatDiscards(ctx context.Context, discards []deadletters.Discard) ([]string, error) {
	if len(discards) == 0 {
		return []string{}, nil
	}
	inbox := g.inbox()
	ids, err := inbox.Undone(ctx, discards)
	if setup := diagnosis.As(err); setup != nil && setup.Kind == diagnosis.NotFound { // The consumer has another kind of inbox.
		g.c.talk("warning: discards are not repeated, because %s is missing", setup.Thing)
		return []string{}, nil
	} else if err != nil {
		return nil, err
	}
	return ids, g.repeat(ctx, "discard", ids, func() error { return inbox.MarkDiscarded(ctx, ids) })
}

// keepDiscards precedes a command that brings old events to a database which may be new or restored.
func (g *openGroup) keepDiscards(ctx context.Context) error {
	discards, err := g.discards(ctx)
	if err == nil {
		_, err = g.repeatDiscards(ctx, discards)
	}
	return err
}

// repeatKeylessReplays returns the ids of the events without a key that a restore has parked again. They block
// nothing, so neither inbox blocked nor inbox release finds them.
func (g *openGroup) repeatKeylessReplays(ctx context.Context) ([]string, error) {
	parked, err := g.inbox().ParkedWithoutKey(ctx)
	if setup := diagnosis.As(err); setup != nil && setup.Kind == diagnosis.NotFound || err == nil && len(parked) == 0 {
		return []string{}, nil
	} else if err != nil {
		return nil, err
	}
	topic, err := g.deadLetters(ctx)
	if err != nil {
		return nil, err
	}
	defer topic.Close()
	undone, err := topic.UndoneReplays(ctx, g.group, parked)
	if ops.NoTopic(err) {
		return []string{}, nil
	} else if err != nil {
		return nil, err
	}
	return undone.Order, g.repeat(ctx, "replay", undone.Order, func() error { return topic.Resend(ctx, g.group, undone, whoami()) })
}

func (g *openGroup) repeat(ctx context.Context, action string, ids []string, act func() error) error {
	if len(ids) == 0 {
		return nil
	}
	named := cut(strings.Join(ids, " "), 2000)
	what := fmt.Sprintf("%s missing from this database (%s)", number(len(ids), action), printable(named))
	err := g.change(ctx, "repeat "+what, "resume-group", map[string]string{action + "s": named}, act)
	if g.dryRun {
		g.c.talk("would repeat %s", what)
	} else if err == nil {
		g.c.talk("repeated %s", what)
	}
	return err
}
