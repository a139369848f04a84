package topics

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/postrider/postrider/relay/internal/kafka/conn"
	"github.com/postrider/postrider/relay/internal/kafka/settings"
)

// Finding is something about a topic that an operator should know before events depend on it.
type Finding struct {
	Topic   string
	Problem string
	Advice  string // the next step, a command where there is one; may be empty
	Severe  bool   // no record can be written as things stand
	Minor   bool   // it needs no action
}

// String is one line.
func (f Finding) String() string {
	s := "topic " + f.Topic + ": " + f.Problem
	if f.Advice != "" {
		s += "; " + f.Advice
	}
	return s
}

// Check looks the topics up, creates missing ones if Options.CreateTopics says so, and returns their problems, sorted
// by topic. A cluster that does not answer within request.timeout.ms is a finding about the first topic.
func (c *Cache) Check(ctx context.Context, names []string) []Finding {
	ctx, cancel := context.WithTimeout(ctx, c.conn.Config.RequestTimeout)
	defer cancel()
	var findings []Finding
	var legal []string
	for _, name := range slices.Compact(slices.Sorted(slices.Values(names))) {
		if why := settings.NameProblem(name); why != "" {
			findings = append(findings, Finding{Topic: name, Problem: why, Severe: true,
				Advice: conn.HintName})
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
		return append(findings, Finding{Topic: legal[0], Severe: true,
			Problem: "metadata lookup failed: " + setup.Thing + ": " + setup.Reason, Advice: strings.ReplaceAll(setup.Fix, "\n", "; ")})
	}
	alone := c.conn.Brokers() == 1
	for _, t := range found {
		findings = append(findings, c.Findings(t)...)
		if alone && t.Failure == nil {
			findings = append(findings, Finding{Topic: t.Name, Minor: true,
				Problem: "only one replica, because the cluster has one broker; losing the broker loses even acknowledged records"})
			alone = false // One finding covers all topics.
		}
	}
	slices.SortStableFunc(findings, func(a, b Finding) int { return strings.Compare(a.Topic, b.Topic) })
	return findings
}

// Findings lists the problems of one topic.
func (c *Cache) Findings(t *Info) (out []Finding) {
	c.inspect(t, func(_ string, f Finding) { out = append(out, f) })
	return out
}

// inspect reports each problem of a topic with its finding id.
func (c *Cache) inspect(t *Info, report func(id string, f Finding)) {
	if t.Failure != nil {
		report(IDTopic, Finding{Topic: t.Name, Severe: true, Advice: t.Failure.Hint,
			Problem: strings.TrimPrefix(t.Failure.Text, "topic "+t.Name+": ") + " (" + t.Failure.Code + ")"})
		return
	}
	add := func(id, problem, advice string) {
		report(id, Finding{Topic: t.Name, Problem: problem, Advice: c.conn.Hint(advice, t.Name)})
	}
	alter := func(config string) string {
		return "kafka-configs.sh --bootstrap-server {servers} --alter --entity-type topics --entity-name '{topic}' --add-config " + config
	}
	switch {
	case c.conn.Brokers() == 1: // it cannot have more replicas
	case t.Replication == 1:
		add(IDReplication, "only one replica; losing its broker loses even acknowledged records",
			"raise the replication factor to 3 with kafka-reassign-partitions.sh, or create the topic with --replication-factor 3")
	case t.Replication == 2 && (t.MinISR == 1 || t.MinISR == 2): // either value of min.insync.replicas has a cost
		add(IDReplication, fmt.Sprintf("min.insync.replicas is %d with 2 replicas: losing one broker %s", t.MinISR,
			[]string{"can lose acknowledged records", "stops all writes"}[t.MinISR-1]),
			"raise the replication factor to 3 with kafka-reassign-partitions.sh, and only then set min.insync.replicas to 2")
	case t.MinISR == 1:
		add(IDReplication, fmt.Sprintf("min.insync.replicas is 1 with %d replicas: an acknowledged record may exist on only one broker", t.Replication),
			"raise it to 2: "+alter("min.insync.replicas=2"))
	case t.MinISR == t.Replication:
		add(IDReplication, fmt.Sprintf("min.insync.replicas is %d, equal to the replication factor: one broker outage stops all writes", t.MinISR),
			"add a replica, or run: "+alter(fmt.Sprintf("min.insync.replicas=%d", t.MinISR-1)))
	}
	if t.MinISR > t.Replication {
		report(IDReplication, Finding{Topic: t.Name, Severe: true,
			Advice:  "add replicas, or accept fewer copies of each record: " + c.conn.Hint(alter(fmt.Sprintf("min.insync.replicas=%d", max(1, t.Replication-1))), t.Name),
			Problem: fmt.Sprintf("min.insync.replicas is %d with %d replicas: no record can be acknowledged", t.MinISR, t.Replication)})
	}
	if own := c.conn.Config.MaxRequestSize; own > t.MaxBytes {
		add(idSize, fmt.Sprintf("max.message.bytes is %d, below the client's max.request.size of %d: records between the two sizes are rejected", t.MaxBytes, own),
			alter(fmt.Sprintf("max.message.bytes=%d", own)))
	}
	if t.compacted() {
		add(idCompacted, "compacted (cleanup.policy): records without a key are rejected, and only the latest record per key is kept", "")
	}
	if t.ConfigErr != nil {
		f := c.Unread(t, fmt.Sprintf("assuming Kafka's default max.message.bytes of %d", defaultMax))
		f.Minor = true // Brokers enforce the real limit.
		report(IDACL, f)
	}
}

// Unread describes a topic whose settings could not be fetched, and the effect of that.
func (c *Cache) Unread(t *Info, effect string) Finding {
	f := Finding{Topic: t.Name, Problem: fmt.Sprintf("cannot read the topic configuration (%s); %s", codeOf(t.ConfigErr), effect)}
	if conn.IsForbidden(t.ConfigErr) {
		f.Advice = c.conn.Hint("add the ACL: kafka-acls.sh --bootstrap-server {servers} --add --allow-principal '{principal}' --operation DescribeConfigs --topic '{topic}'", t.Name)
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
