package ops

import (
	"cmp"
	"context"
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/postrider/postrider/relay/internal/kafka/topicread"
)

// Declared returns the groups of consumers.groups. It asks for their offsets in the outbox's topics by name, because a
// request for all offsets makes the broker log a denial for each topic that this user may not describe.
func (gs *Groups) Declared(ctx context.Context, client *kgo.Client, own Topics) (groups []ConsumerGroup) {
	topics, topicsErr := gs.partitions(ctx, client, own.Known)
	for _, name := range slices.Compact(slices.Sorted(slices.Values(gs.cfg.Consumers.Groups))) {
		offsets, err := kadm.OffsetResponses{}, topicsErr
		if err == nil && len(topics) > 0 {
			err = gs.Try(DescribeGroup, name, func() error { return fetchOffsets(ctx, client, name, topics, offsets) })
		}
		g := newConsumerGroup(name, offsets, err)
		if g.Err == nil && len(offsets) == 0 && (own.Partial || len(topics) == 0) {
			g = gs.Named(ctx, client, name)[0].Within(own.Known)
		}
		groups = append(groups, g)
	}
	return groups
}

// Topic looks up a topic, unless that was recently refused.
func (gs *Groups) Topic(ctx context.Context, client *kgo.Client, name string) (reader *topicread.Reader, err error) {
	err = gs.Try(DescribeTopic, name, func() (err error) {
		reader, err = topicread.New(ctx, client, name)
		return err
	})
	return reader, err
}

// partitions leaves out retired topics, which are deleted or have lost their ACLs.
func (gs *Groups) partitions(ctx context.Context, client *kgo.Client, names []string) (topics []kmsg.OffsetFetchRequestGroupTopic, _ error) {
	for _, name := range names {
		if reader, err := gs.Topic(ctx, client, name); err == nil {
			topics = append(topics, kmsg.OffsetFetchRequestGroupTopic{Topic: name, Partitions: slices.Collect(maps.Keys(reader.Leaders))})
		} else if !NoTopic(err) && !Refused(err) {
			return nil, err
		}
	}
	return topics, nil
}

// fetchOffsets adds the partitions that have a commit. Package kadm can only ask for all topics.
func fetchOffsets(ctx context.Context, client *kgo.Client, name string, topics []kmsg.OffsetFetchRequestGroupTopic, into kadm.OffsetResponses) error {
	request, group := kmsg.NewPtrOffsetFetchRequest(), kmsg.NewOffsetFetchRequestGroup()
	group.Group, group.Topics = name, topics
	request.Groups = append(request.Groups, group)
	response, err := request.RequestWith(ctx, client)
	if err != nil {
		return err
	}
	for _, g := range response.Groups {
		err = cmp.Or(err, kerr.ErrorForCode(g.ErrorCode))
		for _, t := range g.Topics {
			for _, p := range t.Partitions {
				if err = cmp.Or(err, kerr.ErrorForCode(p.ErrorCode)); p.Offset >= 0 {
					into.Add(kadm.OffsetResponse{Offset: kadm.Offset{Topic: t.Topic, Partition: p.Partition, At: p.Offset, Metadata: *cmp.Or(p.Metadata, new(""))}})
				}
			}
		}
	}
	return err
}
