package consumer

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// TopicRetention asks the cluster how long a record of these topics can come again, the longest of them, for
// inbox.PruneOptions: of the topics that a group reads as TopicRetention, of its dead-letter topic as
// LongestReplay. It is negative, for ever, when one of them is compacted or has no limit of time.
//
// It is more than retention.ms: Kafka deletes segments as a whole, so the first record of a segment lives as
// long as the segment grows, segment.ms at most, and retention.ms from there on. It needs the right
// DescribeConfigs on the topics; a topic that cannot be read is an error that names it.
func TopicRetention(ctx context.Context, client *kgo.Client, topics ...string) (time.Duration, error) {
	if len(topics) == 0 {
		return 0, errors.New("read retention of topics: no topics given")
	}
	request := kmsg.NewPtrDescribeConfigsRequest()
	for _, topic := range topics {
		resource := kmsg.NewDescribeConfigsRequestResource()
		resource.ResourceType, resource.ResourceName = kmsg.ConfigResourceTypeTopic, topic
		resource.ConfigNames = []string{"cleanup.policy", "retention.ms", "segment.ms"}
		request.Resources = append(request.Resources, resource)
	}
	response, err := request.RequestWith(ctx, client)
	if err != nil {
		return 0, fmt.Errorf("read retention of topics %s: %w", strings.Join(topics, ", "), err)
	}
	var longest time.Duration
	for i := range response.Resources {
		kept, err := retentionOf(&response.Resources[i])
		if err != nil {
			return 0, fmt.Errorf("read retention of topic %s: %w", response.Resources[i].ResourceName, err)
		}
		if kept < 0 || longest < 0 {
			longest = -1
			continue
		}
		longest = max(longest, kept)
	}
	return longest, nil
}

func retentionOf(topic *kmsg.DescribeConfigsResponseResource) (time.Duration, error) {
	if err := kerr.ErrorForCode(topic.ErrorCode); err != nil {
		return 0, err
	}
	values := map[string]string{}
	for _, c := range topic.Configs {
		if c.Value != nil {
			values[c.Name] = *c.Value
		}
	}
	if strings.Contains(values["cleanup.policy"], "compact") {
		return -1, nil
	}
	var whole time.Duration
	for _, name := range []string{"retention.ms", "segment.ms"} {
		ms, err := strconv.ParseInt(values[name], 10, 64)
		switch {
		case err != nil:
			return 0, fmt.Errorf("the cluster returned invalid value %q for %s", values[name], name)
		case ms < 0 || ms > int64(forEver/time.Millisecond):
			return -1, nil
		}
		whole += time.Duration(ms) * time.Millisecond
	}
	return whole, nil
}

// forEver is what nobody waits for, and less than half of what a Duration holds.
const forEver = 100 * 365 * 24 * time.Hour

// compareRetention warns when notes are deleted while the record may still come again.
func (c *Consumer) compareRetention(ctx context.Context) {
	if c.o.InboxRetention == 0 {
		return
	}
	kept, err := TopicRetention(ctx, c.client.Load(), c.o.Topics...)
	log := c.o.Logger.With("group", c.o.Group, "inbox_retention", c.o.InboxRetention)
	switch {
	case ctx.Err() != nil:
	case err != nil:
		log.Warn("cannot compare inbox retention with topic retention", "error", err)
	case kept < 0:
		log.Warn("inbox rows are pruned but a topic has unlimited retention; a redelivered record could be applied twice")
	case kept > c.o.InboxRetention:
		log.Warn("inbox retention is shorter than topic retention; a redelivered record could be applied twice",
			"topic_retention", kept, "setting", "Options.InboxRetention")
	}
}
