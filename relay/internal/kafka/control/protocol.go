package control

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/kversion"

	"github.com/postrider/postrider/internal/base/diagnosis"
)

// Protocol is a version of Kafka's transaction protocol, or empty until one is chosen.
type Protocol string

// The transaction protocols.
const (
	V1 Protocol = "v1" // transactions share a producer epoch: see package txnguard
	V2 Protocol = "v2" // each transaction has its own epoch (KIP-890)
)

// Versions keeps a client on the protocol even if transaction.version is raised while it runs.
func (v Protocol) Versions() kgo.Opt {
	limits := kversion.Stable()
	limits.SetMaxKeyVersion(int16(kmsg.AddPartitionsToTxn), 3) // later versions are for brokers
	if v == V1 {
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

// Protocol returns what ChooseProtocol has selected.
func (t *Topic) Protocol() Protocol {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.protocol
}

// ChooseProtocol selects the transaction protocol for the rest of the run, or refuses the cluster.
func (t *Topic) ChooseProtocol(ctx context.Context) error {
	if t.Protocol() != "" {
		return nil
	}
	resp, err := kmsg.NewPtrApiVersionsRequest().RequestWith(ctx, t.Conn.Client())
	if err != nil {
		return fmt.Errorf("fetch the cluster's features: %w", err)
	}
	hasV2 := slices.ContainsFunc(resp.FinalizedFeatures, func(f kmsg.ApiVersionsResponseFinalizedFeature) bool {
		return f.Name == "transaction.version" && f.MaxVersionLevel >= 2
	})
	p := V2
	if !hasV2 || t.TransactionsV1 {
		p = V1
		if err := t.checkV1(ctx, resp); err != nil {
			return err
		}
		t.Conn.Log.Info("exactly-once delivery uses transaction protocol v1")
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	t.protocol = p
	return nil
}

// checkV1 checks the broker that sent first, and all others that respond.
func (t *Topic) checkV1(ctx context.Context, first *kmsg.ApiVersionsResponse) error {
	admin := t.Conn.Admin()
	cluster, err := admin.BrokerMetadata(ctx)
	if err != nil {
		return fmt.Errorf("list the brokers: %w", err)
	}
	brokers := []*kmsg.ApiVersionsResponse{first}
	ctx, cancel := context.WithTimeout(ctx, min(t.Conn.Stretch(2*time.Second), t.Conn.Config.RequestTimeout/2))
	defer cancel()
	others, _ := admin.ApiVersions(ctx) // a broker that is down must not prevent startup
	for _, b := range others {
		if b.Err == nil {
			brokers = append(brokers, b.Raw())
		}
	}

	const upgrade, atLeastOnce = "use Apache Kafka 3.7 or later on all brokers\n", "or set relay.delivery: at-least-once"
	if problem := missingAPI(brokers, fencingAPIs); problem != "" {
		return diagnosis.Usage.New("relay.delivery",
			"exactly-once is impossible on this cluster: "+problem).Say(upgrade + atLeastOnce)
	}
	problem := missingAPI(brokers, kafka37APIs)
	if strings.HasPrefix(cluster.Cluster, "redpanda.") {
		problem = "it runs Redpanda"
	}
	switch {
	case problem == "":
	case t.TransactionsV1:
		t.Conn.Log.Warn("exactly-once is untested on this cluster", "reason", problem)
	default:
		return diagnosis.Usage.New("relay.delivery", "exactly-once is untested on this cluster: "+problem).
			Say(upgrade + "or set relay.transaction_protocol: v1 to use it anyway; a delayed request may leave a transaction hanging\n" + atLeastOnce)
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
