package control

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/postrider/postrider/internal/base/diagnosis"
	"github.com/postrider/postrider/relay/internal/task"
)

const (
	// internalReplicas is Kafka's default for its own topics, which it does not create until it has that many brokers.
	internalReplicas = 3
	// coordinatorWait lets a new cluster create such a topic, which the first request for a coordinator sets off.
	coordinatorWait = 5 * time.Second

	groupCoordinator, transactionCoordinator = 0, 1
)

// CheckCoordinators explains a small cluster whose groups or transactions stay without a coordinator. It returns nil for any other
// fault. The cause may also be a broker that is down, so a relay must keep waiting.
func (t *Topic) CheckCoordinators(ctx context.Context) *diagnosis.Diagnosis {
	const offsets, transactions = "offsets.topic.replication.factor", "transaction.state.log.replication.factor"
	ctx, cancel := context.WithTimeout(ctx, 4*coordinatorWait)
	defer cancel()
	listed, _ := t.Conn.Admin().ListBrokers(ctx)
	brokers := len(listed)
	if brokers == 0 || brokers >= internalReplicas {
		return nil
	}
	explain := func(what, settings, otherwise string) *diagnosis.Diagnosis {
		return diagnosis.Unreachable.New("Kafka",
			fmt.Sprintf("the %s coordinator stays unavailable; by default it needs %d brokers, and the cluster has %d", what, internalReplicas, brokers)).
			Say("unless a broker is down, set " + settings + " on the brokers, and restart them" + otherwise)
	}
	forTransactions := fmt.Sprintf("%s=%d and transaction.state.log.min.isr=1", transactions, brokers)
	switch {
	case t.lacksCoordinator(ctx, listed[0].NodeID, groupCoordinator, t.Name) && !t.hasBrokersFor(ctx, listed, offsets):
		return explain("group", fmt.Sprintf("%s=%d, %s", offsets, brokers, forTransactions), "")
	case t.Flows > 0 && t.lacksCoordinator(ctx, listed[0].NodeID, transactionCoordinator, t.TransactionalID(OffsetsID)) && !t.hasBrokersFor(ctx, listed, transactions):
		return explain("transaction", forTransactions, "\nor set relay.delivery: at-least-once, which needs no transactions")
	}
	return nil
}

func (t *Topic) lacksCoordinator(ctx context.Context, id int32, kind int8, key string) bool {
	broker := t.Conn.Client().Broker(int(id)) // The client's own requests would retry, and hide the answer.
	for began := time.Now(); ; {
		req := kmsg.FindCoordinatorRequest{CoordinatorType: kind, CoordinatorKey: key, CoordinatorKeys: []string{key}}
		resp, err := req.RequestWith(ctx, broker)
		if err != nil {
			return false
		}
		code := resp.ErrorCode
		if len(resp.Coordinators) > 0 {
			code = resp.Coordinators[0].ErrorCode
		}
		if code != kerr.CoordinatorNotAvailable.Code || !task.Sleep(ctx, 4*MinBackoff) {
			return false
		}
		if time.Since(began) > coordinatorWait {
			return true
		}
	}
}

// hasBrokersFor reports whether a replication factor is known to be low enough, so that the cluster is only slow.
func (t *Topic) hasBrokersFor(ctx context.Context, brokers kadm.BrokerDetails, setting string) bool {
	configs, _ := t.Conn.Admin().DescribeBrokerConfigs(ctx, brokers.NodeIDs()...) // The user may lack the ACL.
	return len(configs) > 0 && slices.ContainsFunc(configs[0].Configs, func(c kadm.Config) bool {
		replicas, err := strconv.Atoi(c.MaybeValue())
		return c.Key == setting && err == nil && replicas <= len(brokers)
	})
}
