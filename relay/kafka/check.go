package kafka

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
)

// Finding is something about a topic that a person should know before events depend on it.
type Finding struct {
	Topic   string
	Problem string
	Advice  string // the next step, a command where there is one; may be empty
	Severe  bool   // no record can be written as things stand
	Minor   bool   // nothing can be done about it here; at most one of a check is
}

// String is one line.
func (f Finding) String() string {
	s := "topic " + f.Topic + ": " + f.Problem
	if f.Advice != "" {
		s += "; " + f.Advice
	}
	return s
}

// CheckTopics looks the topics up anew, creates missing ones if Options.CreateTopics says so, and
// returns what is doubtful, sorted by topic. A cluster that does not answer within request.timeout.ms is
// a finding about the first topic.
func (s *Sink) CheckTopics(ctx context.Context, names []string) []Finding {
	ctx, cancel := context.WithTimeout(ctx, s.cfg.requestTimeout)
	defer cancel()
	var findings []Finding
	var legal []string
	for _, name := range slices.Compact(slices.Sorted(slices.Values(names))) {
		if why := badName(name); why != "" {
			findings = append(findings, Finding{Topic: name, Problem: why, Severe: true,
				Advice: placements[kerr.InvalidTopicException].hint})
			continue
		}
		legal = append(legal, name)
	}
	if len(legal) == 0 {
		return findings
	}
	found, err := s.describe(ctx, legal)
	if err != nil {
		setup := s.unreachable(ctx, err)
		return append(findings, Finding{Topic: legal[0], Severe: true,
			Problem: "metadata lookup failed: " + setup.Thing + ": " + setup.Reason, Advice: strings.ReplaceAll(setup.Fix, "\n", "; ")})
	}
	s.topics.remember(found)
	alone := s.brokers.Load() == 1
	for _, t := range found {
		findings = append(findings, s.check(t)...)
		if alone && t.failure == nil {
			findings = append(findings, Finding{Topic: t.name, Minor: true,
				Problem: "only one replica, because the cluster has one broker; losing the broker loses even acknowledged records"})
			alone = false // one says it for all
		}
	}
	slices.SortStableFunc(findings, func(a, b Finding) int { return strings.Compare(a.Topic, b.Topic) })
	return findings
}

// check judges one topic.
func (s *Sink) check(t *topicInfo) (out []Finding) {
	s.inspect(t, func(_ string, f Finding) { out = append(out, f) })
	return out
}

// inspect reports each problem of a topic with its finding id.
func (s *Sink) inspect(t *topicInfo, report func(id string, f Finding)) {
	if t.failure != nil {
		report(idTopic, Finding{Topic: t.name, Severe: true, Advice: t.failure.Hint,
			Problem: strings.TrimPrefix(t.failure.Text, "topic "+t.name+": ") + " (" + t.failure.Code + ")"})
		return
	}
	add := func(id, problem, advice string) {
		report(id, Finding{Topic: t.name, Problem: problem, Advice: s.fill(advice, t.name)})
	}
	alter := func(config string) string {
		return "kafka-configs.sh --bootstrap-server {servers} --alter --entity-type topics --entity-name '{topic}' --add-config " + config
	}
	switch {
	case s.brokers.Load() == 1: // it cannot have more replicas
	case t.replication == 1:
		add(idReplication, "only one replica; losing its broker loses even acknowledged records",
			"raise the replication factor to 3 with kafka-reassign-partitions.sh, or create the topic with --replication-factor 3")
	case t.replication == 2 && (t.minISR == 1 || t.minISR == 2): // either value of min.insync.replicas has a cost
		add(idReplication, fmt.Sprintf("min.insync.replicas is %d with 2 replicas: losing one broker %s", t.minISR,
			[]string{"can lose acknowledged records", "stops all writes"}[t.minISR-1]),
			"raise the replication factor to 3 with kafka-reassign-partitions.sh, and only then set min.insync.replicas to 2")
	case t.minISR == 1:
		add(idReplication, fmt.Sprintf("min.insync.replicas is 1 with %d replicas: an acknowledged record may exist on only one broker", t.replication),
			"raise it to 2: "+alter("min.insync.replicas=2"))
	case t.minISR == t.replication:
		add(idReplication, fmt.Sprintf("min.insync.replicas is %d, equal to the replication factor: one broker outage stops all writes", t.minISR),
			"add a replica, or run: "+alter(fmt.Sprintf("min.insync.replicas=%d", t.minISR-1)))
	}
	if t.minISR > t.replication {
		report(idReplication, Finding{Topic: t.name, Severe: true,
			Advice:  "add replicas, or accept fewer copies of each record: " + s.fill(alter(fmt.Sprintf("min.insync.replicas=%d", max(1, t.replication-1))), t.name),
			Problem: fmt.Sprintf("min.insync.replicas is %d with %d replicas: no record can be acknowledged", t.minISR, t.replication)})
	}
	if own := s.cfg.MaxRequestSize; own > t.maxBytes {
		add(idSize, fmt.Sprintf("max.message.bytes is %d, below the client's max.request.size of %d: records between the two sizes are rejected", t.maxBytes, own),
			alter(fmt.Sprintf("max.message.bytes=%d", own)))
	}
	if t.compacted() {
		add(idCompacted, "compacted (cleanup.policy): records without a key are rejected, and only the latest record per key is kept", "")
	}
	if t.configErr != nil {
		add(idACL, fmt.Sprintf("cannot read the topic configuration (%s); assuming Kafka's default max.message.bytes of %d", codeOf(t.configErr), defaultMax),
			"add the ACL: kafka-acls.sh --bootstrap-server {servers} --add --allow-principal '{principal}' --operation DescribeConfigs --topic '{topic}'")
	}
}

func codeOf(err error) string {
	var broker *kerr.Error
	if errors.As(err, &broker) {
		return broker.Message
	}
	return err.Error()
}

// remember keeps what a check has looked up.
func (ts *topics) remember(found []*topicInfo) {
	ts.mu.Lock()
	defer ts.mu.Unlock()
	for _, t := range found {
		ts.known[t.name] = t
	}
}
