package store

import (
	"log/slog"

	"github.com/postrider/postrider/internal/base/diagnosis"
)

// searchReport tells an operator what a search of the topics means for the unsent events.
type searchReport struct {
	skipped   eventList // They are in Kafka, and are not published again.
	repeated  eventList // They seem to be in Kafka, but may be resends or new events.
	uncertain eventList // They may have been published, but no record proves it.
}

// eventList counts events, and keeps the first ids.
type eventList struct {
	count int
	ids   []string
}

func (l *eventList) add(id string) {
	const listed = 100
	if l.count++; l.count <= listed {
		l.ids = append(l.ids, id)
	}
}

func (r *searchReport) log(log *slog.Logger) {
	if l := r.skipped; l.count > 0 {
		log.Info("unsent events that are already in their topics count as sent", "events", l.count, "event_ids", l.ids,
			"hint", diagnosis.Say("to resend one of them, run: ").Run("postrider events replay EVENT_ID"))
	}
	if l := r.repeated; l.count > 0 {
		log.Warn("unsent events match records in their topics, and may be repeats; they will be published again, because they may also be resends or new events",
			"events", l.count, "event_ids", l.ids, "advice", "if this is a restore, see docs/operate/moves.md#restoring-a-backup")
	}
	if l := r.uncertain; l.count > 0 {
		log.Warn("unsent events will be published, and may be repeats: their ids are in the topic with another key or value, or their records may have expired",
			"events", l.count, "event_ids", l.ids, "advice", "to keep any from being published again, see docs/operate/moves.md#restoring-a-backup while the relays are stopped")
	}
}
