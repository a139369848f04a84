package control

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/postrider/postrider/internal/base/diagnosis"
	"github.com/postrider/postrider/relay/internal/event/preflight"
	"github.com/postrider/postrider/relay/internal/kafka/conn"
	"github.com/postrider/postrider/relay/internal/kafka/topics"
)

// Finding ids of postrider doctor.
const (
	idControl  = "kafka.control-topic"
	idFeatures = "kafka.features"
)

// Preflight runs the checks of a starting relay that change nothing. checkBinding is called once the topic has passed.
func (t *Topic) Preflight(ctx context.Context, r *preflight.Report, names []string, checkBinding func(context.Context) error) {
	if !r.Record("kafka.connection", t.Conn.Reach(ctx)) {
		r.Skip(diagnosis.Say("cannot connect to Kafka"), "kafka.*")
		return
	}
	r.Record(topics.IDTopic, t.Cache.Preflight(ctx, r, names))
	if t.Lanes > 0 {
		t.preflightGroup(ctx, r, checkBinding)
	}
	if t.Conn.Brokers() == 1 {
		r.Note(topics.IDReplication, diagnosis.Say("the cluster has one broker; losing it loses even acknowledged records"))
	}
}

func (t *Topic) preflightGroup(ctx context.Context, r *preflight.Report, checkBinding func(context.Context) error) {
	record := func(id string, err error) {
		if conn.IsForbidden(err) {
			id = topics.IDACL
		}
		r.Record(id, t.ExplainForbidden(err))
	}
	if missing := t.CheckCoordinators(ctx); missing != nil {
		r.Add(idFeatures, missing.Reason, missing.Fix)
		r.Skip(diagnosis.Say("needs the coordinators"), idControl)
		return
	}
	admin := t.Conn.Admin()
	if t.Flows > 0 {
		record(idFeatures, t.ChooseProtocol(ctx))
		if t.Protocol() == V1 {
			t.preflightV1(ctx, r, admin)
		}
		// The coordinator is unavailable until the cluster's first transaction.
		if err := admin.FindTxnCoordinators(ctx, t.TransactionalID(OffsetsID)).Error(); !kerr.IsRetriable(err) {
			record(topics.IDACL, err)
		}
		r.Skip(diagnosis.Say("only a running relay can test the Write ACL on transactional ids and the brokers' transaction timeout"), "kafka.transactions")
	}
	record(idFeatures, t.checkGroupProtocol(ctx))
	record(topics.IDACL, t.checkGroupACL(ctx, admin))
	detail, err := t.inspect(ctx)
	if r.Record(topics.IDACL, t.checkACLs(detail)); err == nil {
		err = t.reportSettings(ctx, r, detail)
	}
	switch {
	case errors.Is(err, ErrNotCreated):
		r.Skip(diagnosis.Say("topic "+t.Name+" does not exist yet; the first relay creates it"), idControl)
	case err != nil:
		record(idControl, err)
	case t.Table == "":
		r.Skip(diagnosis.Say("cannot verify that it belongs to this table, which could not be opened"), idControl)
	default:
		record(idControl, checkBinding(ctx))
	}
}

func (t *Topic) checkGroupACL(ctx context.Context, admin *kadm.Client) error {
	if err := admin.FindGroupCoordinators(ctx, t.Name).Error(); conn.IsForbidden(err) {
		return err
	}
	groups, err := admin.DescribeGroups(kadm.WithAuthorizedOps(ctx), t.Name)
	group := groups[t.Name]
	if conn.IsForbidden(group.Err) || topics.Denies(group.AuthorizedOperations, kadm.OpRead) ||
		errors.Is(group.Err, kerr.GroupIDNotFound) && t.heartbeatDenied(ctx) {
		return kerr.GroupAuthorizationFailed
	}
	return err
}

// heartbeatDenied tests the Read ACL on a group that does not exist yet, for which Kafka 4 lists no authorized operations.
// The heartbeat of an unknown member changes nothing.
func (t *Topic) heartbeatDenied(ctx context.Context) bool {
	req := kmsg.NewPtrHeartbeatRequest()
	req.Group, req.MemberID = t.Name, "check"
	resp, err := req.RequestWith(ctx, t.Conn.Client())
	return err == nil && resp.ErrorCode == kerr.GroupAuthorizationFailed.Code
}

// reportSettings adds the findings that any topic can have.
func (t *Topic) reportSettings(ctx context.Context, r *preflight.Report, detail kadm.TopicDetail) error {
	info, err := t.describe(ctx)
	if err != nil {
		return err
	}
	if info.ConfigErr != nil { // The relay works without DescribeConfigs.
		r.Skip(t.unchecked(info).Message(), idControl)
	}
	t.Cache.Report(r, asOrdinary(info), detail)
	return nil
}

// preflightV1 reports brokers that would accept a request after its transaction has ended.
func (t *Topic) preflightV1(ctx context.Context, r *preflight.Report, admin *kadm.Client) {
	const setting = "transaction.partition.verification.enable"
	r.Note(idFeatures, diagnosis.Say("exactly-once delivery uses transaction protocol v1"))
	ctx, cancel := t.Conn.Step(ctx, 5*time.Second)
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
			err = cmp.Or(err, broker.Err, fmt.Errorf("broker %s does not report it", broker.Name))
		case strings.EqualFold(broker.Configs[i].MaybeValue(), "false"):
			r.Add(idFeatures, "broker "+broker.Name+" has "+setting+"=false, so a delayed request may leave a transaction hanging",
				diagnosis.Say("set "+setting+"=true on the brokers"))
		}
	}
	if err != nil {
		r.Skip(diagnosis.Say("cannot check "+setting+": ").Then(diagnosis.Message(err)), idFeatures)
	}
}
