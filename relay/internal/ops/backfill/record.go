package backfill

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"strconv"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/postrider/postrider/inbox/consumer"
	"github.com/postrider/postrider/internal/base/diagnosis"
	"github.com/postrider/postrider/internal/base/replaytime"
	"github.com/postrider/postrider/internal/kafka/copytopic"
	"github.com/postrider/postrider/relay/internal/event"
	"github.com/postrider/postrider/relay/internal/event/schedule"
	"github.com/postrider/postrider/relay/internal/format"
	"github.com/postrider/postrider/relay/internal/ops/inboxtable"
	"github.com/postrider/postrider/relay/internal/record"
	"github.com/postrider/postrider/relay/internal/source/table/mapping"
	"github.com/postrider/postrider/relay/internal/source/table/sqlstore"
	"github.com/postrider/postrider/relay/internal/store"
)

// builder makes the records that a relay with today's configuration would.
type builder struct {
	cfg     *store.Target
	router  record.Router
	encoder record.Encoder
	rule    schedule.Rule
}

func newBuilder(ctx context.Context, cfg *store.Target, dryRun bool) (b *builder, err error) {
	b = &builder{cfg: cfg, router: cfg.Router(), rule: mapping.ScheduleRule(cfg.Table())}
	unvalidated := cfg.Config
	unvalidated.Catalog.Dir = "" // A schema may have changed since a row was sent.
	if dryRun {
		b.encoder, _, err = format.New(ctx, &unvalidated, cfg.Cluster, nil)
	} else if b.encoder, err = format.Load(&unvalidated); err == nil {
		b.encoder, err = format.Resolve(ctx, &unvalidated, cfg.Cluster, b.encoder, slog.New(slog.DiscardHandler))
	}
	return b, err
}

// keepsItsPlace is false for a scheduled event, which later rows of its key may have passed.
func (b *builder) keepsItsPlace(row *event.EventRow) bool {
	return sqlstore.KindOfSent(b.rule, row, true) == schedule.Ordinary
}

// build applies the field rules, so that no temporary file has what they protect. A Diagnosis is not the row's fault.
func (b *builder) build(row *event.EventRow, to record.Destination) (*entry, error) {
	if row.Malformed != nil {
		return nil, row.Malformed
	}
	encoded, failure := b.encoder.Encode(&row.Event, to)
	if failure != nil && failure.Class == event.ClassUnavailable {
		return nil, diagnosis.Unreachable.New("schema_registry.url", failure.Text).Then(failure.Hint)
	} else if failure != nil {
		return nil, errors.New(failure.Text)
	}
	r, packed := kgo.Record{Topic: to.Topic, Value: encoded.Value}, kmsg.Record{Key: encoded.Key, Value: encoded.Value}
	for _, h := range encoded.Headers {
		if !steersACopy(h.Name) {
			r.Headers, packed.Headers = append(r.Headers, kgo.RecordHeader{Key: h.Name, Value: h.Value}), append(packed.Headers, kmsg.Header{Key: h.Name, Value: h.Value})
		}
	}
	sent := row.SentAt
	if event.Replayed(&row.Event) {
		sent = row.CreatedAt
	}
	at := cmp.Or(encoded.Timestamp, sent, row.CreatedAt, time.Now())
	return &entry{Time: at.UnixMilli(), Record: packed.AppendTo(nil), Identity: inboxtable.Identify(&r)}, nil
}

// steersACopy reports whether a header, which means nothing in an event topic, would do so in the replay topic.
func steersACopy(header string) bool {
	return header != replaytime.Header &&
		(strings.HasPrefix(header, "postrider_dead_") || strings.HasPrefix(header, "postrider_replay_") || strings.HasPrefix(header, copytopic.OriginPrefix))
}

// copyFor returns the record for a group's replay topic.
func (e *entry) copyFor(group string, w *window) (*kgo.Record, error) {
	var packed kmsg.Record
	if err := packed.ReadFrom(e.Record); err != nil {
		return nil, err
	}
	r := &kgo.Record{Key: packed.Key, Value: packed.Value}
	for _, h := range packed.Headers {
		r.Headers = append(r.Headers, kgo.RecordHeader{Key: h.Key, Value: h.Value})
	}
	for _, h := range [][2]string{
		{consumer.HeaderGroup, group}, {consumer.HeaderTopic, w.Topic}, {consumer.HeaderPartition, strconv.Itoa(int(w.Partition))},
		{consumer.HeaderOffset, strconv.FormatInt(e.Offset, 10)}, {copytopic.HeaderTime, time.UnixMilli(e.Time).UTC().Format("2006-01-02T15:04:05.000Z")},
		{copytopic.HeaderBackfill, "1"},
	} {
		r.Headers = append(r.Headers, kgo.RecordHeader{Key: h[0], Value: []byte(h[1])})
	}
	return r, nil
}
