package deadletters

import (
	"context"
	"errors"
	"fmt"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/postrider/postrider/internal/base/diagnosis"
)

// Feed writes records that come from no dead letter to a group's replay topic, where a replay would put their keys.
type Feed struct {
	Topic string
	owner *Topic
	w     *writer
}

// NewFeed creates the replay topic if it is missing. Its transactional id is its own, so that a replay and a feed do not
// stop each other. The caller closes it.
func NewFeed(ctx context.Context, clients Clients, group, deadTopic string) (*Feed, error) {
	owner, err := New(clients, group+".backfill")
	if err != nil {
		return nil, err
	}
	f, partitions := &Feed{Topic: group + replaySuffix, owner: owner}, -1
	if found, _ := kadm.NewClient(owner.c).ListTopics(ctx, deadTopic); len(found[deadTopic].Partitions) > 0 {
		partitions = len(found[deadTopic].Partitions)
	}
	if err = owner.ensure(ctx, f.Topic, partitions); err == nil {
		f.w, err = owner.begin(ctx)
	}
	if err != nil {
		owner.Close()
		return nil, f.explain(err)
	}
	return f, nil
}

// Close ends the connections.
func (f *Feed) Close() {
	f.w.close()
	f.owner.Close()
}

// Send writes the records in order, and sets their offsets. After an error, no record follows one that is missing.
func (f *Feed) Send(ctx context.Context, records []*kgo.Record) error {
	for _, r := range records {
		r.Topic, r.Context = f.Topic, nil // The client would keep the context of an aborted attempt.
	}
	err := f.w.commit(ctx, records)
	if half := len(records) / 2; half > 0 && errors.Is(err, kerr.MessageTooLarge) { // A broker judges a batch as a whole.
		if err := f.Send(ctx, records[:half]); err != nil {
			return err
		}
		return f.Send(ctx, records[half:])
	}
	return f.explain(err)
}

func (f *Feed) explain(err error) error {
	e := &diagnosis.Diagnosis{Kind: diagnosis.Conflict, Thing: "topic " + f.Topic, Err: err}
	switch {
	case err == nil:
		return nil
	case errors.Is(err, kerr.MessageTooLarge):
		e.Reason, e.Fix = "refuses a record as too large", diagnosis.Say("raise its max.message.bytes to 2 KB above the event topic's")
	case isFenced(err):
		e.Reason, e.Fix = "another backfill of this group has started", diagnosis.Say("let that one finish, and then run this one again")
	default:
		return fmt.Errorf("write to the replay topic: %w", f.owner.explain(err))
	}
	return e
}
