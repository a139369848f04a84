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

// TopicRetention returns the longest time for which any of the topics can keep a record: retention.ms plus segment.ms,
// because Kafka deletes whole segments. It is negative if one is compacted or has no time limit. It needs the
// DescribeConfigs ACL.
//
// For inbox.PruneOptions, pass a group's topics to get TopicRetention, and its dead-letter topic to get LongestReplay.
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

// compareRetention warns if inbox rows are pruned while their records can still be redelivered.
func (o *Options) compareRetention(ctx context.Context, client *kgo.Client, topics []string) {
	if o.InboxRetention == 0 || len(topics) == 0 {
		return
	}
	kept, err := TopicRetention(ctx, client, topics...)
	log := o.Logger.With("inbox_retention", o.InboxRetention)
	switch {
	case ctx.Err() != nil:
	case err != nil:
		log.Warn("cannot compare inbox retention with topic retention", "error", err)
	case kept < 0:
		log.Warn("inbox rows are pruned but a topic has unlimited retention; a redelivered record could be applied twice")
	case kept > o.InboxRetention:
		log.Warn("inbox retention is shorter than topic retention; a redelivered record could be applied twice",
			"topic_retention", kept, "setting", "Options.InboxRetention")
	}
}
