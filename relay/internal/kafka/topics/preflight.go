package topics

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/postrider/postrider/internal/base/diagnosis"
	"github.com/postrider/postrider/relay/internal/event/preflight"
	"github.com/postrider/postrider/relay/internal/kafka/conn"
	"github.com/postrider/postrider/relay/internal/kafka/settings"
	"github.com/postrider/postrider/relay/internal/text/advice"
)

// Finding ids of postrider doctor.
const (
	IDTopic       = "kafka.topic"
	IDReplication = "kafka.replication"
	IDACL         = "kafka.acl"
	idSize        = "kafka.message-size"
	idCompacted   = "kafka.compacted"
)

// Preflight adds the problems of topics to a report. Unlike Check, it creates none.
func (c *Cache) Preflight(ctx context.Context, r *preflight.Report, topics []string) error {
	var names []string
	for _, name := range topics {
		if why := settings.NameProblem(name); why != "" {
			r.Add(IDTopic, fmt.Sprintf("topic %.249q: %s", name, why), diagnosis.Say(conn.HintName))
		} else {
			names = append(names, name)
		}
	}
	if len(names) == 0 {
		return nil
	}
	found, err := c.layout(ctx, names)
	if err != nil {
		return err
	}
	c.configure(ctx, found)
	create := c.conn.Options.CreateTopics
	for _, name := range names {
		denied := func(what string) {
			r.AddTopic(IDACL, name, c.conn.Config.Principal()+" is not authorized to "+what, c.conn.Hint(conn.HintTopicACL, name))
		}
		switch t := found[name]; {
		case t.Failure == nil:
			detail, err := c.Detail(ctx, name)
			if err != nil {
				return err
			}
			if Denies(detail.AuthorizedOperations, kadm.OpWrite) {
				denied("write")
			}
			c.Report(r, t, detail)
		case t.Failure.Code == kerr.TopicAuthorizationFailed.Message:
			denied("describe it")
		case t.Failure.Code == kerr.UnknownTopicOrPartition.Message && create != (conn.CreateTopics{}):
			r.Skip(diagnosis.Say("the relay has yet to create topic "+name), IDTopic)
			if want, have := int32(create.ReplicationFactor), c.conn.Brokers(); want > have {
				r.Add(IDReplication, fmt.Sprintf("new topics need %d brokers, but the cluster has %d", want, have),
					diagnosis.Say(fmt.Sprint("set relay.create_topics.replication_factor: ", have)))
			}
		default:
			c.Report(r, t, kadm.TopicDetail{})
		}
	}
	return nil
}

// Denies is false if the brokers do not list the authorized operations.
func Denies(authorized []kadm.ACLOperation, op kadm.ACLOperation) bool {
	return len(authorized) > 0 && !slices.Contains(authorized, op)
}

// Detail fetches a topic's replicas, and the operations that this client is authorized for.
func (c *Cache) Detail(ctx context.Context, name string) (kadm.TopicDetail, error) {
	details, err := c.conn.Admin().ListTopics(kadm.WithAuthorizedOps(ctx), name)
	return details[name], cmp.Or(err, details[name].Err)
}

// Report adds the problems of one topic to a report.
func (c *Cache) Report(r *preflight.Report, t *Info, detail kadm.TopicDetail) {
	for _, f := range c.Findings(t) {
		switch id := f.ID; {
		case id == idCompacted:
			r.Note(id, f.Message())
		case id == IDACL: // The relay works without DescribeConfigs.
			r.Skip(f.Message(), idSize)
		case id == idSize && t.ConfigErr != nil: // The limit is only assumed.
		case t.Failure != nil:
			r.AddTopic(id, f.Topic, f.Reason, advice.HintFix(t.Failure.Hint))
		default:
			r.AddTopic(id, f.Topic, f.Reason, f.Fix)
		}
	}
	for _, p := range detail.Partitions.Sorted() {
		if p.Leader < 0 || len(p.ISR) < len(p.Replicas) {
			r.Add(IDReplication, fmt.Sprintf("topic %s: partition %d has leader %d and replicas %v, of which %v are in sync", t.Name, p.Partition, p.Leader, p.Replicas, p.ISR),
				diagnosis.Say("restore the missing brokers, or wait for them to catch up"))
			break
		}
	}
}
