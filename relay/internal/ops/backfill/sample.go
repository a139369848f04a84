package backfill

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/postrider/postrider/internal/base/diagnosis"
	"github.com/postrider/postrider/relay/internal/kafka/topicread"
	"github.com/postrider/postrider/relay/internal/ops/inboxtable"
)

// sampleRecords is how many records after a gap are compared with the history.
const sampleRecords = 200

var errSampled = errors.New("enough records")

// sample holds the records that follow the gaps. Only they can show that receipts are of another topic, or that a second
// producer's few records hide among the offsets that pass for markers.
type sample struct {
	records map[place]map[int64]string // event ids, by offset
	ids     map[string]bool            // those that the history has
}

func (s *sample) take(ctx context.Context, client *kgo.Client, windows []*window) error {
	s.records, s.ids = map[place]map[int64]string{}, map[string]bool{}
	for _, w := range windows {
		if !w.HasGap() {
			continue
		}
		reader, err := topicread.New(ctx, client, w.Topic)
		var extents map[int32]topicread.Extent
		if err == nil {
			extents, err = reader.Committed(ctx)
		}
		if err != nil {
			return err
		}
		found := map[int64]string{}
		reader.Bytes, s.records[place{w.Topic, w.Partition}] = 256<<10, found
		err = reader.Read(ctx, w.Partition, extents[w.Partition], func(r *kgo.Record) error {
			id := inboxtable.Identify(r).ID
			if found[r.Offset], s.ids[id] = id, false; len(found) == sampleRecords {
				return errSampled
			}
			return nil
		})
		if err != nil && !errors.Is(err, errSampled) {
			return err
		}
	}
	return nil
}

// explain takes the id of an event whose record need not be at its receipt.
func (s *sample) explain(id string) {
	if _, sampled := s.ids[id]; sampled && id != "" {
		s.ids[id] = true
	}
}

// match takes a receipt. The ids may differ by quotes or a prefix, if the configuration has changed.
func (s *sample) match(at place, offset int64, id string) error {
	found, sampled := s.records[at][offset]
	if !sampled {
		return nil
	} else if !strings.Contains(found, id) && !strings.Contains(id, found) {
		return earlierTopic(at, fmt.Sprintf("offset %d holds another event than %s", offset, id))
	}
	s.explain(found)
	delete(s.records[at], offset)
	return nil
}

// firstUnknown returns the first offset whose event the history lacks.
func (s *sample) firstUnknown(at place) (offset int64, found bool) {
	for candidate, id := range s.records[at] {
		if !s.ids[id] && (!found || candidate < offset) {
			offset, found = candidate, true
		}
	}
	return offset, found
}

// requireInLogs takes the highest receipts, after they have been read.
func requireInLogs(ctx context.Context, client *kgo.Client, highest map[place]int64) error {
	var topics []string
	for at := range highest {
		topics = append(topics, at.topic)
	}
	if len(topics) == 0 {
		return nil
	}
	ends, err := kadm.NewClient(client).ListEndOffsets(ctx, slices.Compact(slices.Sorted(slices.Values(topics)))...)
	if err = cmp.Or(err, ends.Error()); err != nil {
		return fmt.Errorf("read the topics' end offsets: %w", err)
	}
	for at, offset := range highest {
		if end, _ := ends.Lookup(at.topic, at.partition); offset >= end.Offset {
			return earlierTopic(at, fmt.Sprintf("it has no offset %d", offset))
		}
	}
	return nil
}

func earlierTopic(at place, evidence string) error {
	return diagnosis.Conflict.New(fmt.Sprintf("topic %s, partition %d", at.topic, at.partition),
		"the history has receipts of an earlier topic with this name, or of another cluster: "+evidence).
		Say("check kafka.bootstrap.servers, and leave out the archives from before the topic was created\nif the table has such rows, see docs/runbook.md#when-a-consumers-offset-is-lost")
}
