package doctor

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/postrider/postrider/internal/base/diagnosis"
	"github.com/postrider/postrider/relay/internal/ops"
	"github.com/postrider/postrider/relay/internal/ops/placement"
)

const idClient = "kafka.consumer-client"

// faultyClient is a client that delivers aborted records whatever its settings.
type faultyClient struct {
	id   *regexp.Regexp // matches its default client id
	name string
	fix  string // empty if a correct client has the same id
}

var faultyClients = []faultyClient{
	{regexp.MustCompile(`\(github\.com/segmentio/kafka-go\)$`), "segmentio/kafka-go",
		"change the consumer to a client that reads only committed records, such as franz-go or sarama with read_committed"},
	{regexp.MustCompile(`^kafka-python-([01]\.\d+|2\.[01])\.\d`), "kafka-python before 2.2",
		`upgrade the consumer to kafka-python 2.2 or later, with isolation_level="read_committed"`},
	// The fork kafka-python-ng uses the original's name with version numbers of its own.
	{regexp.MustCompile(`^kafka-python-2\.2\.[0-3]$`), "kafka-python 2.2, which can read transactions, or kafka-python-ng, which cannot", ""},
}

// consumerClients warns of connected consumers that the relay's transactions would break.
func (d *doctor) consumerClients(ctx context.Context, client *kgo.Client, topics []placement.Topic) error {
	if len(topics) == 0 {
		return nil
	}
	listing, stop := context.WithTimeout(ctx, ops.TimeLimit(groupSearch))
	defer stop()
	groups, listErr := d.Watcher.Groups.List(listing, client, d.ListedSince)
	var names []string
	for _, g := range groups {
		if g.State != "Empty" && !strings.HasSuffix(g.Name, ".postrider") {
			names = append(names, g.Name)
		}
	}
	if len(names) == 0 { // DescribeGroups would list all groups again.
		return listErr
	}
	ctx, cancel := context.WithTimeout(ctx, ops.TimeLimit(groupSearch))
	defer cancel()
	described, err := kadm.NewClient(client).DescribeGroups(ctx, names...)
	for _, g := range groups {
		// A group of the newer protocol is not found, but none of the faulty clients can start one.
		if failure := described[g.Name].Err; !errors.Is(failure, kerr.GroupIDNotFound) {
			err = cmp.Or(err, failure)
		}
		for _, faulty := range faultyClients {
			d.reportClient(g, described[g.Name].Members, faulty, topics)
		}
	}
	if err != nil {
		return fmt.Errorf("describe consumer groups: %w", err)
	}
	return listErr
}

func (d *doctor) reportClient(g ops.ConsumerGroup, members []kadm.DescribedGroupMember, faulty faultyClient, topics []placement.Topic) {
	var read []string
	for _, m := range members {
		switch joined, isConsumer := m.Join.AsConsumer(); {
		case !isConsumer || !faulty.id.MatchString(m.ClientID):
		case len(joined.Topics) > 0:
			read = append(read, joined.Topics...)
		case len(g.Topics) > 0: // Kafka leaves out the subscriptions during a rebalance.
			read = append(read, g.Topics...)
		default:
			d.Skip(diagnosis.Say("a group is rebalancing, so its topics are unknown; run doctor again"), idClient)
		}
	}
	i := slices.IndexFunc(topics, func(t placement.Topic) bool { return slices.Contains(read, t.Name) })
	if i < 0 {
		return
	}
	evidence := fmt.Sprintf("group %.255q reads topic %s with a client that identifies itself as %s", g.Name, topics[i].Name, faulty.name)
	if faulty.fix == "" {
		d.Skip(diagnosis.Say(evidence+"; check which one is installed"+topics[i].Caveat()), idClient)
		return
	}
	fix := faulty.fix
	if !d.Config.LogOnly() {
		fix += "\nor set relay.delivery: at-least-once, which uses no transactions; a crash can then repeat events"
	}
	d.Warn(idClient, evidence+"; it can deliver aborted records and transaction markers as events"+topics[i].Caveat(),
		diagnosis.Say(fix+"\nfor a workaround in the consumer, see docs/consume/other-clients.md"))
}
