package backfill

import (
	"cmp"
	"context"
	"fmt"
	"hash/maphash"
	"slices"
	"strconv"
	"time"

	"github.com/postrider/postrider/internal/base/diagnosis"
	"github.com/postrider/postrider/relay/internal/event"
	"github.com/postrider/postrider/relay/internal/ops"
	"github.com/postrider/postrider/relay/internal/ops/extsort"
	"github.com/postrider/postrider/relay/internal/retention/archive"
	"github.com/postrider/postrider/relay/internal/source/table/sqlstore"
	"github.com/postrider/postrider/relay/internal/store"
)

var seed = maphash.MakeSeed()

type place struct {
	topic     string
	partition int32
}

// history collects the rows of the topics that have gaps.
type history struct {
	job     *Job
	windows []*window
	index   map[place]int // into windows
	topics  map[string]bool

	inGaps extsort.Sorter[entry]
	byKey  extsort.Sorter[keyed]
	sample sample

	rows      int64
	replayed  bool
	highest   map[place]int64
	markers   int64    // how many offsets in a row may be transactions' markers
	unusable  []string // why rows in gaps have no record
	published map[string]bool
	unread    map[string]string // by topic, an outbox that publishes there and is not read
}

func newHistory(j *Job, windows []*window) *history {
	h := &history{job: j, windows: windows, index: map[place]int{}, topics: map[string]bool{}, highest: map[place]int64{}, published: map[string]bool{},
		unread: map[string]string{}, inGaps: entries(byOffset), byKey: extsort.Sorter[keyed]{Compare: keyOrder, Limit: extsort.RunEntries, Bytes: func(k *keyed) int { return 2 * len(k.Entry.Record) }}}
	for i, w := range windows {
		h.index[place{w.Topic, w.Partition}], h.topics[w.Topic] = i, true
	}
	return h
}

func (h *history) close() {
	h.inGaps.Close()
	h.byKey.Close()
}

// read takes the sample first, so that each of its records has a row by then.
func (h *history) read(ctx context.Context) error {
	files := &archives{job: h.job, owners: map[string]string{}}
	given, err := archive.Files(h.job.Archives)
	if err != nil {
		return err
	}
	if err := h.sample.take(ctx, h.job.Client, h.windows); err != nil {
		return err
	}
	all := slices.Concat(h.job.Outboxes, h.job.Others)
	for _, cfg := range all {
		if err := h.readOutbox(ctx, cfg, files); err != nil && len(all) > 1 {
			return fmt.Errorf("outbox %s: %w", cfg.Outbox.Name, err)
		} else if err != nil {
			return err
		}
	}
	files.warnOfUnread(given)
	for _, w := range h.windows {
		w.known = h.published[w.Topic]
	}
	if err := requireInLogs(ctx, h.job.Client, h.highest); err != nil || !h.replayed {
		return err
	}
	return h.placeReplayed(ctx)
}

func (h *history) readOutbox(ctx context.Context, cfg *store.Target, files *archives) error {
	outbox, err := store.Open(ctx, cfg, store.Read)
	if err != nil {
		return err
	}
	defer func() { _ = outbox.Close() }()
	table, err := outbox.Table(ctx)
	if err != nil {
		return err
	}
	rows := table.SQL()
	hasReceipts := rows.Columns.KafkaPartition != "" && rows.Columns.KafkaOffset != "" && !cfg.LogOnly() && store.History.RuledOut(&cfg.Config) == nil
	if slices.Contains(h.job.Others, cfg) || !hasReceipts && len(h.job.Outboxes) > 1 {
		return h.noteUnread(ctx, cfg, outbox)
	} else if !hasReceipts {
		return diagnosis.Usage.New("table "+rows.Name, "keeps no receipts, so nothing tells which of its events are in a gap").
			Say("a backfill needs rows that are marked as sent, with outbox.columns.kafka_partition and kafka_offset\n" +
				"without those, see docs/runbook.md#when-a-consumers-offset-is-lost")
	}
	own, err := files.of(cfg, rows)
	if err != nil || len(h.windows) == 0 {
		return err
	}
	if err := store.CheckRules(ctx, cfg); err != nil {
		return err
	}
	b, err := newBuilder(ctx, cfg, h.job.DryRun)
	if err != nil {
		return err
	}
	return h.readRows(ctx, &source{b, rows, len(own) > 0, false}, outbox, files)
}

// noteUnread takes an outbox whose events the history will lack. A few of them would pass for markers.
func (h *history) noteUnread(ctx context.Context, cfg *store.Target, outbox store.Outbox) error {
	recent, err := ops.RecentTopics(ctx, &cfg.Config, ops.BrowseRows(&cfg.Config, outbox), time.Second)
	for _, topic := range slices.Concat(recent.Known, ops.ConfiguredTopics(&cfg.Config).Routed) {
		if h.topics[topic] {
			h.unread[topic] = cfg.Outbox.Name
		}
	}
	return err
}

// readRows reads the table first, or a row that is pruned meanwhile would be in neither.
func (h *history) readRows(ctx context.Context, s *source, outbox store.Outbox, files *archives) error {
	add := func(row *event.EventRow) error { return h.add(s, row) }
	if err := outbox.Scan(ctx, event.Period{}, add); err != nil {
		return err
	}
	own, err := files.of(s.cfg, s.table) // Files may have been added during the scan.
	if err != nil {
		return err
	}
	for _, file := range own {
		if err := file.Events(ctx, s.table, add); err != nil {
			return err
		}
	}
	if s.shares {
		h.markers += int64(max(1, s.cfg.Relay.Lanes))
	}
	return nil
}

// source is an outbox that is being read.
type source struct {
	*builder
	table       *sqlstore.Admin
	hasArchives bool
	shares      bool // It has published to one of the topics.
}

// rank orders the rows of a key, from the table and from archives alike.
func (s *source) rank(row *event.EventRow, scanned int64) [2]int64 {
	if id, err := strconv.ParseInt(string(row.Row), 10, 64); err == nil && s.table.Mapped == nil {
		return [2]int64{id}
	} else if s.hasArchives {
		return [2]int64{row.CreatedAt.UnixMicro(), scanned}
	}
	return [2]int64{scanned}
}

func (h *history) add(s *source, row *event.EventRow) error {
	if h.rows++; h.rows%10_000 == 0 {
		h.job.Progress(Progress{Read: h.rows})
	}
	to, _ := s.router.RouteRow(row) // An illegal topic is none of these.
	if !h.topics[to.Topic] {
		return nil
	}
	if row.Receipt == nil || row.Receipt.Offset < 0 { // It may be published, and not marked yet.
		if e, err := s.build(row, to); err == nil {
			h.sample.explain(e.Identity.ID)
		}
		return nil
	}
	at, offset := place{to.Topic, row.Receipt.Partition}, row.Receipt.Offset
	s.shares, h.published[to.Topic], h.highest[at] = true, true, max(h.highest[at], offset)
	i, exists := h.index[at]
	if !exists { // The partition has been added since, or requireInLogs will refuse it.
		return nil
	}
	if err := h.sample.match(at, offset, row.ID); err != nil {
		return err
	}
	w, e := h.windows[i], &entry{}
	w.before = w.before || offset < w.Position
	replayed := event.Replayed(&row.Event)
	if replayed || w.inGap(offset) {
		built, err := s.build(row, to)
		if diagnosis.As(err) != nil {
			return err
		} else if err == nil {
			e = built
		} else if len(h.unusable) < maxListed {
			h.unusable = append(h.unusable, fmt.Sprintf("event %s cannot be encoded: %v", row.ID, err))
		}
	}
	e.Window, e.Offset, e.Sum, e.Replayed = i, offset, maphash.String(seed, row.ID), replayed
	if !replayed && w.inGap(offset) {
		if err := h.inGaps.Add(e); err != nil {
			return err
		}
	}
	k := &keyed{Entry: entry{Window: i, Offset: offset}, Rank: s.rank(row, h.rows),
		Key: maphash.Comparable(seed, [3]string{s.cfg.Outbox.Name, to.Topic, *cmp.Or(to.Key, &row.ID)})}
	if replayed {
		k.Entry, h.replayed = *e, true
		h.sample.explain(e.Identity.ID)
	} else if k.InKafka = offset >= w.LogStart; !s.keepsItsPlace(row) {
		return nil
	}
	return h.byKey.Add(k)
}
