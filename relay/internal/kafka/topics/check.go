package topics

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/postrider/postrider/internal/base/diagnosis"
	"github.com/postrider/postrider/relay/internal/kafka/conn"
	"github.com/postrider/postrider/relay/internal/kafka/settings"
)

// finding describes a topic. A Fault means that no record can be written, and a Fact needs no action.
func finding(id string, severity diagnosis.Severity, topic, reason string, fix diagnosis.Text) *diagnosis.Diagnosis {
	return &diagnosis.Diagnosis{ID: id, Severity: severity, Thing: "topic " + topic, Topic: topic, Reason: reason, Fix: fix}
}

// Check looks the topics up, creates missing ones if Options.CreateTopics says so, and returns their problems, sorted
// by topic. A cluster that does not answer within request.timeout.ms is a finding about the first topic.
func (c *Cache) Check(ctx context.Context, names []string) diagnosis.List {
	ctx, cancel := context.WithTimeout(ctx, c.conn.Config.RequestTimeout)
	defer cancel()
	var findings diagnosis.List
	var legal []string
	for _, name := range slices.Compact(slices.Sorted(slices.Values(names))) {
		if why := settings.NameProblem(name); why != "" {
			findings = append(findings, finding(IDTopic, diagnosis.Fault, name, why, diagnosis.Say(conn.HintName)))
			continue
		}
		legal = append(legal, name)
	}
	if len(legal) == 0 {
		return findings
	}
	found, err := c.Describe(ctx, legal)
	if err != nil {
		setup := c.conn.Unreachable(ctx, err)
		return append(findings, finding(IDTopic, diagnosis.Fault, legal[0], "metadata lookup failed: "+setup.Cause(), setup.Fix.Replace("\n", "; ")))
	}
	alone := c.conn.Brokers() == 1
	for _, t := range found {
		findings = append(findings, c.Findings(t)...)
		if alone && t.Failure == nil {
			findings = append(findings, finding(IDReplication, diagnosis.Fact, t.Name,
				"only one replica, because the cluster has one broker; losing the broker loses even acknowledged records", nil))
			alone = false // One finding covers all topics.
		}
	}
	slices.SortStableFunc(findings, func(a, b *diagnosis.Diagnosis) int { return strings.Compare(a.Topic, b.Topic) })
	return findings
}

// Findings lists the problems of one topic.
func (c *Cache) Findings(t *Info) (found diagnosis.List) {
	if t.Failure != nil {
		reason := strings.TrimPrefix(t.Failure.Text, "topic "+t.Name+": ") + " (" + t.Failure.Code + ")"
		return diagnosis.List{finding(IDTopic, diagnosis.Fault, t.Name, reason, t.Failure.Hint)}
	}
	add := func(id, problem string, advice diagnosis.Text) {
		found.Add(finding(id, diagnosis.Risk, t.Name, problem, c.conn.Hint(advice, t.Name)))
	}
	alter := func(config string) diagnosis.Text {
		return diagnosis.Run("kafka-configs.sh --bootstrap-server {servers} --alter --entity-type topics --entity-name '{topic}' --add-config " + config)
	}
	switch {
	case c.conn.Brokers() == 1: // it cannot have more replicas
	case t.Replication == 1:
		add(IDReplication, "only one replica; losing its broker loses even acknowledged records",
			diagnosis.Say("raise the replication factor to 3 with kafka-reassign-partitions.sh, or create the topic with --replication-factor 3"))
	case t.Replication == 2 && (t.MinISR == 1 || t.MinISR == 2): // either value of min.insync.replicas has a cost
		add(IDReplication, fmt.Sprintf("min.insync.replicas is %d with 2 replicas: losing one broker %s", t.MinISR,
			[]string{"can lose acknowledged records", "stops all writes"}[t.MinISR-1]),
			diagnosis.Say("raise the replication factor to 3 with kafka-reassign-partitions.sh, and only then set min.insync.replicas to 2"))
	case t.MinISR == 1:
		add(IDReplication, fmt.Sprintf("min.insync.replicas is 1 with %d replicas: an acknowledged record may exist on only one broker", t.Replication),
			diagnosis.Say("raise it to 2: ").Then(alter("min.insync.replicas=2")))
	case t.MinISR == t.Replication:
		add(IDReplication, fmt.Sprintf("min.insync.replicas is %d, equal to the replication factor: one broker outage stops all writes", t.MinISR),
			diagnosis.Say("add a replica, or run: ").Then(alter(fmt.Sprintf("min.insync.replicas=%d", t.MinISR-1))))
	}
	if t.MinISR > t.Replication {
		found.Add(finding(IDReplication, diagnosis.Fault, t.Name,
			fmt.Sprintf("min.insync.replicas is %d with %d replicas: no record can be acknowledged", t.MinISR, t.Replication),
			diagnosis.Say("add replicas, or accept fewer copies of each record: ").Then(c.conn.Hint(alter(fmt.Sprintf("min.insync.replicas=%d", max(1, t.Replication-1))), t.Name))))
	}
	if own := c.conn.Config.MaxRequestSize; own > t.MaxBytes {
		add(idSize, fmt.Sprintf("max.message.bytes is %d, below the client's max.request.size of %d: records between the two sizes are rejected", t.MaxBytes, own),
			alter(fmt.Sprintf("max.message.bytes=%d", own)))
	}
	if t.compacted() {
		add(idCompacted, "compacted (cleanup.policy): records without a key are rejected, and only the latest record per key is kept", nil)
	}
	if t.ConfigErr != nil {
		f := c.Unread(t, fmt.Sprintf("assuming Kafka's default max.message.bytes of %d", defaultMax))
		f.Severity = diagnosis.Fact // Brokers enforce the real limit.
		found.Add(f)
	}
	return found
}

// Unread describes a topic whose settings could not be fetched, and the effect of that.
func (c *Cache) Unread(t *Info, effect string) *diagnosis.Diagnosis {
	f := finding(IDACL, diagnosis.Risk, t.Name, fmt.Sprintf("cannot read the topic configuration (%s); %s", codeOf(t.ConfigErr), effect), nil)
	if conn.IsForbidden(t.ConfigErr) {
		f.Fix = c.conn.Hint(diagnosis.Say("add the ACL: ").
			Run("kafka-acls.sh --bootstrap-server {servers} --add --allow-principal '{principal}' --operation DescribeConfigs --topic '{topic}'"), t.Name)
	}
	return f
}

func codeOf(err error) string {
	var broker *kerr.Error
	if errors.As(err, &broker) {
		return broker.Message
	}
	return err.Error()
}
