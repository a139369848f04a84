package doctor

import (
	"cmp"
	"context"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"golang.org/x/sync/errgroup"

	"github.com/postrider/postrider/internal/base/diagnosis"
	"github.com/postrider/postrider/relay/internal/kafka/topicread"
	"github.com/postrider/postrider/relay/internal/ops"
)

const (
	// transactionWatch lets the transactions that are in flight end.
	transactionWatch = 3 * time.Second
	// transactionNoteAge is the default timeout of the relay's own transactions.
	transactionNoteAge = 15 * time.Second
	watchedTopics      = 64 // at a time
)

// kafkaTransactions looks for Kafka transactions that hide published events from consumers.
func (d *doctor) kafkaTransactions(ctx context.Context, client *kgo.Client) error {
	const id = "kafka.open-transaction"
	admin := kadm.NewClient(client)
	own := d.eventTopics(ctx)
	topics, err := unsettledTopics(ctx, admin, func(name string) bool { return slices.Contains(own, name) }, d.fitsTemplate())
	if err != nil {
		d.Skip(diagnosis.Message(err), id)
	}
	open, errs := make([][]ops.OpenTransaction, len(topics)), make([]error, len(topics))
	var watchers errgroup.Group
	watchers.SetLimit(watchedTopics)
	for i, name := range topics {
		watchers.Go(func() error {
			var topic *topicread.Reader
			if topic, errs[i] = topicread.New(ctx, client, name); errs[i] == nil {
				_, open[i], errs[i] = ops.AwaitTransactions(ctx, admin, topic, min(d.MaxAge, transactionWatch))
			}
			return nil
		})
	}
	_ = watchers.Wait()
	for _, err := range errs {
		if err != nil {
			d.Skip(diagnosis.Message(err), id)
		}
	}
	for _, t := range slices.Concat(open...) {
		evidence, overdue := t.Place()+": "+t.String(), t.OlderThan(ctx, admin, d.MaxAge)
		switch {
		case !overdue && !t.OlderThan(ctx, admin, transactionNoteAge):
		case !slices.Contains(own, t.Topic):
			d.Note(id, diagnosis.Say(evidence+"; the topic fits this outbox's template, but no recent event went to it"))
		case overdue:
			d.Add(id, evidence+"; it is older than --max-age", t.Fix())
		default:
			d.Note(id, diagnosis.Say(evidence+"; it is not yet older than --max-age"))
		}
	}
	return nil
}

// unsettledTopics returns the matching topics that have an open transaction now, in three requests for all of them.
// It leaves missing topics and ACLs to the checks that report them.
func unsettledTopics(ctx context.Context, admin *kadm.Client, matchers ...func(string) bool) (unsettled []string, err error) {
	existing, err := admin.ListTopics(ctx)
	var names []string
	for _, matches := range matchers {
		for _, name := range existing.Names() {
			if len(names) < ops.MaxTopics && matches(name) && !slices.Contains(names, name) {
				names = append(names, name)
			}
		}
	}
	if len(names) == 0 {
		return nil, err
	}
	ends, endsErr := admin.ListEndOffsets(ctx, names...)
	stable, err := admin.ListCommittedOffsets(ctx, names...)
	stable.Each(func(o kadm.ListedOffset) {
		if end, listed := ends.Lookup(o.Topic, o.Partition); listed && o.Err == nil && o.Offset < end.Offset {
			unsettled = append(unsettled, o.Topic)
		}
	})
	return slices.Compact(slices.Sorted(slices.Values(unsettled))), cmp.Or(endsErr, err)
}

// fitsTemplate matches the topics that events may have gone to although no row shows it, as when sent rows are deleted.
func (d *doctor) fitsTemplate() func(string) bool {
	router := d.Config.Router()
	if d.OwnTopicsOnly || router.Rename != nil {
		return func(string) bool { return false }
	}
	return ops.FitsTemplate(router)
}
