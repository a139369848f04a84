package kafka

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/kversion"

	"github.com/postrider/postrider/relay"
	"github.com/postrider/postrider/relay/internal/ops/preflight"
)

// txnProtocol is a version of Kafka's transaction protocol, or empty until one is chosen.
type txnProtocol string

const (
	txnV1 txnProtocol = "v1" // transactions share a producer epoch: see package txnguard
	txnV2 txnProtocol = "v2" // each transaction has its own epoch (KIP-890)
)

// versions keeps a client on the protocol even if transaction.version is raised while it runs.
func (v txnProtocol) versions() kgo.Opt {
	limits := kversion.Stable()
	limits.SetMaxKeyVersion(int16(kmsg.AddPartitionsToTxn), 3) // later versions are for brokers
	if v == txnV1 {
		limits.SetMaxKeyVersion(int16(kmsg.Produce), 11)
		limits.SetMaxKeyVersion(int16(kmsg.EndTxn), 4)
		limits.SetMaxKeyVersion(int16(kmsg.TxnOffsetCommit), 4)
	}
	return kgo.MaxVersions(limits)
}

type apiVersion struct {
	key     kmsg.Key
	version int16
}

var (
	// fencingAPIs are needed to fence a lane's former owner. Kafka 3.0 has them all.
	fencingAPIs = []apiVersion{{kmsg.TxnOffsetCommit, 3}, {kmsg.OffsetFetch, 7}, {kmsg.ListTransactions, 0}}
	// kafka37APIs identify Apache Kafka 3.7, which rejects both records and offsets that arrive after their transaction.
	kafka37APIs = []apiVersion{{kmsg.AddPartitionsToTxn, 4}, {kmsg.Produce, 10}}
)

// protocol implements lanes.
func (g *Group) protocol() txnProtocol {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.txnProtocol
}

// chooseProtocol selects the transaction protocol for the rest of the run, or refuses the cluster.
func (g *Group) chooseProtocol(ctx context.Context) error {
	if g.protocol() != "" {
		return nil
	}
	resp, err := kmsg.NewPtrApiVersionsRequest().RequestWith(ctx, g.lend.current())
	if err != nil {
		return fmt.Errorf("fetch the cluster's features: %w", err)
	}
	hasV2 := slices.ContainsFunc(resp.FinalizedFeatures, func(f kmsg.ApiVersionsResponseFinalizedFeature) bool {
		return f.Name == "transaction.version" && f.MaxVersionLevel >= 2
	})
	p := txnV2
	if !hasV2 || g.o.TransactionsV1 {
		p = txnV1
		if err := g.checkV1(ctx, resp); err != nil {
			return err
		}
		g.log.Info("exactly-once delivery uses transaction protocol v1")
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	g.txnProtocol = p
	return nil
}

// checkV1 checks the broker that sent first, and all others that respond.
func (g *Group) checkV1(ctx context.Context, first *kmsg.ApiVersionsResponse) error {
	admin := kadm.NewClient(g.lend.current().Client)
	cluster, err := admin.BrokerMetadata(ctx)
	if err != nil {
		return fmt.Errorf("list the brokers: %w", err)
	}
	brokers := []*kmsg.ApiVersionsResponse{first}
	ctx, cancel := context.WithTimeout(ctx, min(g.lend.stretch(2*time.Second), g.lend.cfg.requestTimeout/2))
	defer cancel()
	others, _ := admin.ApiVersions(ctx) // a broker that is down must not prevent startup
	for _, b := range others {
		if b.Err == nil {
			brokers = append(brokers, b.Raw())
		}
	}

	const upgrade, atLeastOnce = "use Apache Kafka 3.7 or later on all brokers\n", "or set relay.delivery: at-least-once"
	if problem := missingAPI(brokers, fencingAPIs); problem != "" {
		return &relay.SetupError{Kind: relay.SetupUsage, Thing: "relay.delivery",
			Reason: "exactly-once is impossible on this cluster: " + problem, Fix: upgrade + atLeastOnce}
	}
	problem := missingAPI(brokers, kafka37APIs)
	if strings.HasPrefix(cluster.Cluster, "redpanda.") {
		problem = "it runs Redpanda"
	}
	switch {
	case problem == "":
	case g.o.TransactionsV1:
		g.log.Warn("exactly-once is untested on this cluster", "reason", problem)
	default:
		return &relay.SetupError{Kind: relay.SetupUsage, Thing: "relay.delivery", Reason: "exactly-once is untested on this cluster: " + problem,
			Fix: upgrade + "or set relay.transaction_protocol: v1 to use it anyway; a delayed request may leave a transaction hanging\n" + atLeastOnce}
	}
	return nil
}

// missingAPI describes the first API that some broker lacks, or returns "".
func missingAPI(brokers []*kmsg.ApiVersionsResponse, apis []apiVersion) string {
	for _, api := range apis {
		for _, b := range brokers {
			if newest, ok := kversion.FromApiVersionsResponse(b).LookupMaxKeyVersion(int16(api.key)); !ok || newest < api.version {
				return fmt.Sprintf("a broker does not support %s v%d", api.key.Name(), api.version)
			}
		}
	}
	return ""
}

// preflightV1 reports brokers that would accept a request after its transaction has ended.
func (g *Group) preflightV1(ctx context.Context, r *preflight.Report, admin *kadm.Client) {
	const setting = "transaction.partition.verification.enable"
	r.Note(idFeatures, "exactly-once delivery uses transaction protocol v1")
	ctx, cancel := g.lend.step(ctx, 5*time.Second)
	defer cancel()
	var configs kadm.ResourceConfigs
	brokers, err := admin.ListBrokers(ctx)
	if err == nil {
		configs, err = admin.DescribeBrokerConfigs(ctx, brokers.NodeIDs()...)
	}
	for _, broker := range configs {
		i := slices.IndexFunc(broker.Configs, func(c kadm.Config) bool { return c.Key == setting })
		switch {
		case i < 0:
			err = cmpErr(err, broker.Err, fmt.Errorf("broker %s does not report it", broker.Name))
		case strings.EqualFold(broker.Configs[i].MaybeValue(), "false"):
			r.Add(idFeatures, "broker "+broker.Name+" has "+setting+"=false, so a delayed request may leave a transaction hanging",
				"set "+setting+"=true on the brokers")
		}
	}
	if err != nil {
		r.Skip("cannot check "+setting+": "+err.Error(), idFeatures)
	}
}
