package sqlstore

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/postrider/postrider/relay/internal/event"
	"github.com/postrider/postrider/relay/internal/source/db"
	"github.com/postrider/postrider/relay/internal/text/redirect"
)

// HasOwnTopic reports whether a column holds the topic and nothing else, so that changing it changes no record.
func (a *Admin) HasOwnTopic() bool { return ownTopic(&a.Columns) && !a.layout().Shape().SharedTopic }

func ownTopic(c *event.Columns) bool {
	shared := []string{c.ID, c.EventID, c.AggregateType, c.AggregateID, c.EventType, c.MessageKey, c.Payload, c.Headers, c.ContentType}
	return c.Topic != "" && !slices.Contains(shared, c.Topic)
}

// KeepRedirect is the last_error that a sent mark writes: cleared, unless it holds the event's topic.
func KeepRedirect(c *event.Columns, lastError, cleared string) string {
	if ownTopic(c) {
		return cleared
	}
	return "CASE WHEN " + redirect.Noted(lastError) + " THEN " + lastError + " ELSE " + cleared + " END"
}

// Mapped is the Layout of a table that may have a companion, which can hold the redirect notes.
type Mapped interface {
	Layout
	Redirected() string
	NoteTopic(ctx context.Context, id, topic string) (stored bool, err error)
	// Forget deletes the companion rows of rows that are deleted.
	Forget(ctx context.Context, ids []string) error
}

// redirected is the condition that a row's topic is in a redirect note.
func (a *Admin) redirected() string {
	if a.HasOwnTopic() || !a.KeepsDiscarded() {
		return "FALSE"
	}
	if a.Mapped != nil {
		return a.Mapped.Redirected()
	}
	return redirect.Noted(a.Text(a.Columns.LastError))
}

// readRouted is Layout.Read with the topics that operators chose, so that commands route an event as relays do.
func (a *Admin) readRouted(ctx context.Context, where string, payloads bool) ([]event.EventRow, error) {
	rows, err := a.layout().Read(ctx, where, payloads)
	if !a.HasOwnTopic() {
		for i := range rows {
			topic := redirect.Topic(rows[i].LastError)
			if rows[i].Topic = cmp.Or(topic, rows[i].Topic); topic != "" && rows[i].State == event.StateSent {
				rows[i].LastError = redirect.With("", topic) // The mark had to keep the note, and kept the old error with it.
			}
		}
	}
	return rows, err
}

// SetTopic stores the topic that an operator chose for an event, and leaves its state alone.
func (a *Admin) SetTopic(ctx context.Context, row event.RowID, topic string) error {
	c, ids := &a.Columns, []string{string(row)}
	if a.HasOwnTopic() {
		_, err := a.execute(ctx, a.Updating(c.Topic), a.set(c.Topic, a.DB().Literal(topic)), ids, "TRUE")
		return err
	}
	if a.Mapped != nil {
		if stored, err := a.Mapped.NoteTopic(ctx, string(row), topic); stored || err != nil {
			return err
		}
	}
	if c.LastError == "" {
		return tableUsage(a.Name, "has no column for the topic of a redirected event", "set outbox.columns.topic or last_error")
	}
	return a.read(ctx, ids, "TRUE", false, func(e *event.EventRow) error {
		const fits = 255 // the error may already fill its column
		text := fmt.Sprintf("%.*s", max(fits, len(redirect.Note(topic)+DiscardedPrefix)+3), redirect.With(e.LastError, topic))
		update := a.set(c.LastError, a.DB().Literal(text))
		if c.RetryCount != "" && e.RetryCount == 0 { // the relay looks for the note only if there is a retry count
			update += ", " + a.Quote(c.RetryCount) + " = 1"
		}
		_, err := a.execute(ctx, a.Updating(c.LastError, c.RetryCount), update, ids, "TRUE")
		return err
	})
}

// discard puts each row's redirect note before the reason, where a later retry finds it.
func (a *Admin) discard(ctx context.Context, ids []string, condition, reason string) (done int64, err error) {
	topics, err := a.NotedTopics(ctx, ids)
	if err != nil {
		return 0, err
	}
	if redirect.Topic(reason+": ") != "" { // a reason must not pass for a note
		reason = strconv.Quote(reason)
	}
	byReason := map[string][]string{}
	for _, id := range ids {
		text := reason
		if topic := topics[event.RowID(id)]; topic != "" {
			text = redirect.Note(topic) + ": " + reason
		}
		byReason[text] = append(byReason[text], id)
	}
	for text, part := range byReason {
		n, err := a.layout().Discard(ctx, part, condition, text)
		if done += n; err != nil {
			return done, err
		}
	}
	return done, nil
}

// RetryTo is Retry to another topic. It leaves scheduled events alone.
func (a *Admin) RetryTo(ctx context.Context, f event.Filter, topic string, dryRun bool) (done, skipped int64, err error) {
	return a.change(ctx, f, retriable(f), func(ctx context.Context, ids []string, condition string) (int64, error) {
		if err := a.redirectWaiting(ctx, ids, condition, topic); err != nil { // first, while their keys are still blocked
			return 0, err
		}
		return a.layout().Retry(ctx, ids, condition, topic)
	}, dryRun)
}

// Misrouted returns the row ids of the events that wait behind failed ones and name the same missing or invalid topic.
// Each of them would fail in turn.
func (a *Admin) Misrouted(ctx context.Context, failed []event.EventRow) (ids []string, err error) {
	keys, first := map[string]map[string]bool{}, map[string]event.RowID{} // by topic
	for i := range failed {
		e := &failed[i]
		noTopic := strings.Contains(e.LastError, "UNKNOWN_TOPIC_OR_PARTITION") || strings.Contains(e.LastError, "INVALID_TOPIC_EXCEPTION")
		if !noTopic || e.Key == nil || e.Topic == "" || !a.HasOwnTopic() {
			continue
		}
		if keys[e.Topic] == nil {
			keys[e.Topic], first[e.Topic] = map[string]bool{}, e.Row
		}
		keys[e.Topic][*e.Key] = true
	}
	for topic, blocked := range keys {
		waiting := event.Filter{States: []event.State{StateDue}, Topic: topic, After: first[topic]}
		err := a.walk(ctx, waiting, "TRUE", false, func(row *event.EventRow) error {
			if row.Key != nil && blocked[*row.Key] {
				ids = append(ids, string(row.Row))
			}
			return nil
		})
		if err != nil {
			return nil, err
		}
	}
	return ids, nil
}

func (a *Admin) redirectWaiting(ctx context.Context, ids []string, condition, topic string) error {
	var failed []event.EventRow
	err := a.read(ctx, ids, condition, false, func(row *event.EventRow) error {
		failed = append(failed, *row)
		return nil
	})
	if err != nil {
		return err
	}
	waiting, err := a.Misrouted(ctx, failed)
	for batch := range slices.Chunk(waiting, batchRows) {
		if _, err := a.execute(ctx, a.Updating(a.Columns.Topic), a.set(a.Columns.Topic, a.DB().Literal(topic)), batch, opaque(a.is(event.StateNew))); err != nil {
			return err
		}
	}
	return err
}

// Redirects returns the topics that RetryTo has noted in the last errors of rows.
func (a *Admin) Redirects(ctx context.Context, rows []event.RowID) (map[event.RowID]string, error) {
	ids := make([]string, len(rows))
	for i, row := range rows {
		ids[i] = string(row)
	}
	return a.NotedTopics(ctx, ids)
}

// NotedTopics is Redirects for row ids as text.
func (a *Admin) NotedTopics(ctx context.Context, ids []string) (map[event.RowID]string, error) {
	if a.HasOwnTopic() || !a.KeepsDiscarded() {
		return nil, nil
	}
	topics := map[event.RowID]string{}
	err := a.read(ctx, ids, a.redirected(), false, func(row *event.EventRow) error {
		topics[row.Row] = redirect.Topic(row.LastError)
		return nil
	})
	if err != nil && db.Denied(err) { // a relay with column privileges keeps relaying
		return nil, nil
	}
	return topics, during("read the topics of retried events", err)
}
