package store

import (
	"context"
	"errors"
	"hash/maphash"
	"slices"
	"strings"
	"time"

	"github.com/postrider/postrider/internal/base/diagnosis"
	"github.com/postrider/postrider/relay/internal/config"
	"github.com/postrider/postrider/relay/internal/event"
	"github.com/postrider/postrider/relay/internal/source/cdc"
	"github.com/postrider/postrider/relay/internal/source/cdc/logrelay"
	"github.com/postrider/postrider/relay/internal/source/cdc/parked"
	"github.com/postrider/postrider/relay/internal/source/lineage"
)

// recovery replaces a lost position. It takes the events that may be unpublished from the log if that still holds
// them, and otherwise from the table. It then parks those that are not in Kafka, together with the new position.
type recovery struct {
	*logSource
	locate   Locator
	bookmark logrelay.Bookmark
	from     *logrelay.Checkpoint // where the log is read from; nil if the table is read instead
	// followsFormer is set if the former name's checkpoint is not ahead of this database.
	followsFormer bool

	unpublished map[uint64]bool // hashes of the events to park
	known       map[uint64]bool // hashes of the others, which are published or parked
	assumed     int             // of those, the ones without a record
	recreated   bool            // The log shows that the table was dropped and filled again.
	// unrestored has the ids of the events that precede the first such drop and were not inserted again, by their hashes.
	unrestored map[uint64]string
	report     searchReport
}

// commitLag is how much later than its created_at an event is taken to have been committed, at most.
const commitLag = time.Hour

// planRecovery chooses where the events come from.
func (s *logSource) planRecovery(ctx context.Context, lost SourceStatus, locate Locator) (_ *recovery, err error) {
	r := &recovery{logSource: s, locate: locate}
	if r.bookmark, err = logrelay.ReadBookmark(ctx, s); err != nil {
		return nil, err
	}
	var starts []*logrelay.Checkpoint
	if lost.State != PositionLost && lost.Position != nil {
		starts = append(starts, &lost.resumeAt)
	}
	if former := r.formerName(); former != "" && lost.checkpoint == nil {
		raw, err := storedCheckpoint(ctx, s.cfg, former, s.logger)
		if err != nil && diagnosis.As(err) == nil { // A refusal means that the name is someone else's now.
			return nil, err
		}
		if c, _ := logrelay.ParseCheckpoint(raw); c != nil && c.Gap == nil && c.Stamp <= r.bookmark.Stamp {
			starts, r.followsFormer = append(starts, c), true
		}
	}
	retained, err := s.Log.Retained(ctx, lost.Position, r.bookmark.Position)
	if err != nil {
		return nil, err
	}
	starts = append(starts, &logrelay.Checkpoint{Position: r.bookmark.Position}, &logrelay.Checkpoint{Position: retained})
	for _, c := range starts {
		if c.Position == nil {
			continue
		}
		if lag, err := s.Log.Lag(ctx, *c.Position); err == nil && !lag.Foreign {
			r.from = c
			break
		} else if err != nil && !errors.Is(err, cdc.ErrPositionLost) {
			return nil, err
		}
	}
	return r, nil
}

// formerName is the outbox.name under which the table was last relayed, if that was another one.
func (r *recovery) formerName() string {
	if r.bookmark.Outbox == r.cfg.Outbox.Name {
		return ""
	}
	return r.bookmark.Outbox
}

// takeFormerProgress marks the parked events that were published under the former name. inherited means that nothing
// has been parked since, so a row is the same one as in that name's table, even if its event id is only a row id.
func (r *recovery) takeFormerProgress(ctx context.Context, inherited bool) error {
	q, err := openExclusive(ctx, r.cfg, parked.Mapping(r.cfg.Outbox.Table), Repair)
	if err != nil {
		return err
	}
	defer func() { _ = q.Close() }()
	var formerTable string
	if inherited {
		former := *r.cfg
		former.Outbox.Name = r.formerName()
		lanes, err := ReadLaneBindings(ctx, &former)
		if Transient(err) {
			return err
		}
		// The name may have been given to an unrelated outbox since, which polls or has moved the checkpoint.
		if len(lanes) > 0 && r.followsFormer && strings.Contains(lanes[0].Table, "_parked") {
			formerTable = lanes[0].Table
		}
	}
	if _, err = TakeProgress(ctx, r.cfg, r.formerName(), formerTable, q, r.logger); err != nil && !Transient(err) {
		r.logger.Warn("cannot take over the progress of the former outbox.name; unless this table is a copy, parked events may be published again",
			"former_outbox", r.formerName(), "error", err)
		return nil
	}
	return err
}

// markParked marks the parked events that Kafka has. A backup shows those as unsent that were published after it.
func (r *recovery) markParked(ctx context.Context) error {
	q, err := openExclusive(ctx, r.cfg, parked.Mapping(r.cfg.Outbox.Table), Repair)
	if err != nil {
		return err
	}
	defer func() { _ = q.Close() }()
	return topicSearch{cfg: r.cfg, q: q, locate: r.locate, log: r.logger, found: markInto(q, new(0))}.run(ctx, lineage.MarkConfirmed)
}

// warnOfUnrestored names the events whose transactions a restore may have undone. They are kept, because the log
// does not show when the dump was taken, nor whether it covered the service's own tables.
func (r *recovery) warnOfUnrestored() {
	const listed = 20
	var ids []string
	for hash, id := range r.unrestored {
		if r.recreated && r.unpublished[hash] {
			ids = append(ids, id)
		}
	}
	if slices.Sort(ids); len(ids) > 0 {
		r.logger.Warn("unpublished events are in the log but not in the restored table; they will be published although their transactions may be gone",
			"events", len(ids), "event_ids", ids[:min(len(ids), listed)], "advice", "to keep any from being published, see docs/operate/moves.md#restoring-a-backup before you start the relays")
	}
}

// risks says which events the recovery may leave out, and which it may publish again.
func (r *recovery) risks() (missing, duplicated string) {
	if r.from != nil {
		return "none; the log still has them", "if the last relay was killed, the events of its last 10 seconds, unless their records are in this cluster"
	}
	return "unpublished events whose rows are no longer in the table", "events whose records are not in this cluster as the configuration would write them"
}

// needed reports whether relays would repeat events if they read on from a position that is not lost.
func (r *recovery) needed() bool { return r.from == nil || r.recreated || len(r.known) > 0 }

// run follows survey, and returns the number of events that it has parked. An interrupted run changes nothing that a
// second one needs.
func (r *recovery) run(ctx context.Context, stored *logrelay.Checkpoint) (parked int, err error) {
	read := r.readLog
	if r.from == nil {
		read = r.Log.Init
	}
	_, err = logrelay.Restart(ctx, r, stored, func(add func([]*event.Event) error) (cdc.Position, error) {
		return read(ctx, func(events []*event.Event) error {
			events = slices.DeleteFunc(events, func(e *event.Event) bool {
				hash := eventHash(e)
				known := r.known[hash]
				if r.recreated { // A dump inserts the unpublished events a second time too.
					r.known[hash] = true
				}
				return known
			})
			parked += len(events)
			return add(events)
		})
	})
	return parked, err
}

// eventHash includes the row and the time, because event ids can repeat after a TRUNCATE.
func eventHash(e *event.Event) uint64 {
	return maphash.Comparable(copySeed, struct {
		id, row string
		created int64
	}{e.ID, string(e.Row), e.CreatedAt.UnixMicro()})
}

// readLog visits the events from r.from to the present end of the log, and returns that end.
func (r *recovery) readLog(ctx context.Context, visit func([]*event.Event) error) (cdc.Position, error) {
	seq, _, err := r.State(ctx)
	if err != nil {
		return cdc.Position{}, err
	}
	stream, err := r.Log.Open(ctx, *r.from.Position)
	if err != nil {
		return cdc.Position{}, err
	}
	defer func() { _ = stream.Close() }()
	for index := 0; ; {
		batch, err := stream.Next(ctx, lookupRows, overlayBytes)
		if err != nil {
			return cdc.Position{}, err
		}
		var events []*event.Event
		for _, c := range batch.Changes {
			done := index < r.from.Count && (seq >= r.from.Seq || !slices.Contains(r.from.Park, index))
			r.recreated = r.recreated || !c.Recreated.IsZero()
			if index++; !done && c.Sent != cdc.SentEarlier {
				events = append(events, c.Event)
				if r.recreated {
					delete(r.unrestored, eventHash(c.Event))
				} else {
					r.unrestored[eventHash(c.Event)] = c.Event.ID
				}
			}
		}
		if err := visit(events); err != nil || batch.CaughtUp {
			return batch.After, err
		}
	}
}

// survey is a first pass over the events, because a search of the topics takes too long for each batch.
func (r *recovery) survey(ctx context.Context) error {
	r.known, r.unpublished, r.unrestored = map[uint64]bool{}, map[uint64]bool{}, map[uint64]string{}
	const pageBytes = 64 << 20
	queue, err := openExclusive(ctx, r.cfg, parked.Mapping(r.cfg.Outbox.Table), Read)
	if err != nil {
		return err
	}
	defer func() { _ = queue.Close() }()
	copies := &sentCopies{parked: queue.SQL(), all: true}
	var page []*event.Event
	var bytes int64
	add := func(e *event.Event) error {
		if page, bytes = append(page, new(*e)), bytes+e.Size(); bytes < pageBytes && len(page) < pageRows {
			return nil
		}
		defer func() { page, bytes = nil, 0 }()
		return r.sortOut(ctx, page, copies)
	}
	if r.from == nil {
		err = r.Log.PreviewSnapshot(ctx, add)
	} else {
		_, err = r.readLog(ctx, func(events []*event.Event) (err error) {
			for i := 0; err == nil && i < len(events); i++ {
				err = add(events[i])
			}
			return err
		})
	}
	if err == nil {
		err = r.sortOut(ctx, page, copies)
	}
	return err
}

func (r *recovery) sortOut(ctx context.Context, events []*event.Event, copies *sentCopies) error {
	locations, err := r.locate(ctx, func(visit func(*event.EventRow) error) (err error) {
		for i := 0; err == nil && i < len(events); i++ {
			err = visit(&event.EventRow{Event: *events[i]})
		}
		return err
	})
	// The log has few events that were published, so it can do without the search. A table has them all.
	if setup := diagnosis.As(err); setup != nil && setup.Kind != diagnosis.Unreachable && r.from != nil {
		r.logger.Warn("cannot check whether events are already in their topics; some may be published again", "error", err)
		locations, err = make([]Location, len(events)), nil
	}
	if err != nil {
		return err
	}
	sent, err := copies.find(ctx, events)
	if err != nil {
		return err
	}
	waiting, err := findTwins(ctx, copies.parked, events, unsentStates...)
	for i, e := range events {
		// The log has only what follows the position, unless a dump has inserted older rows again.
		datable := (r.from == nil || r.recreated) && !e.CreatedAt.IsZero() && !e.NotBefore.After(time.Now())
		old := r.bookmark.Through.Sub(e.CreatedAt) > commitLag
		switch {
		case locations[i].Receipt != nil, sent.of(e) != nil, waiting.of(e) != nil:
		case datable && (r.bookmark.Passed(e.CreatedAt) || old && (locations[i].MayBeGone || r.cfg.Relay.Snapshot == config.SnapshotNever)):
			r.assumed++
		default:
			if r.unpublished[eventHash(e)] = true; locations[i].Differs {
				r.report.uncertain.add(e.ID)
			}
			continue
		}
		r.known[eventHash(e)] = true
	}
	return err
}
