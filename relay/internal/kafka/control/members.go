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
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/postrider/postrider/relay/internal/kafka/conn"
	"github.com/postrider/postrider/relay/internal/kafka/progress"
	"github.com/postrider/postrider/relay/internal/task"
)

// Members are those of the group.
type Members []MemberInfo

// MemberInfo describes one member.
type MemberInfo struct {
	ID       string
	Client   string // its Run
	Host     string
	Instance string // It is the group.instance.id of a static member, and otherwise empty.
	Lanes    []int32
}

// Has reports whether the relay that wrote some metadata is still a member. A restarted static member is listed under the
// client id of its previous run, so it is recognized by its member id instead.
func (members Members) Has(owner progress.Metadata) bool {
	return slices.ContainsFunc(members, func(m MemberInfo) bool { return m.ID == owner.Member || m.Instance == "" && m.Client == owner.Run })
}

// MemberExpiry is how long a relay that died can still be listed as a member, with a margin.
func (t *Topic) MemberExpiry() time.Duration {
	session := max(t.SessionTimeout, 10*time.Second)
	if t.Conn.Config.ConsumerProtocol {
		session = 45 * time.Second // the brokers' default
	}
	return session + 5*time.Second
}

// Members lists the members under either group protocol.
func (t *Topic) Members(ctx context.Context) (Members, error) {
	return describeMembers(ctx, t.Conn.Client().Client, t.Name)
}

func describeMembers(ctx context.Context, c *kgo.Client, group string) (Members, error) {
	groups, err := describeGroup(ctx, c, group)
	if err != nil {
		return nil, fmt.Errorf("list the group's members: %w", err)
	}
	g := groups[group]
	var found Members
	for _, m := range g.Members {
		p := MemberInfo{ID: m.MemberID, Client: m.ClientID, Host: strings.TrimPrefix(m.ClientHost, "/"),
			Instance: *cmp.Or(m.InstanceID, new(""))}
		if assigned, ok := m.Assigned.AsConsumer(); ok {
			for _, t := range assigned.Topics {
				if t.Topic == group {
					p.Lanes = append(p.Lanes, t.Partitions...)
				}
			}
		}
		found = append(found, p)
	}
	switch {
	case len(found) > 0:
		return found, nil
	case g.Err != nil && !errors.Is(g.Err, kerr.GroupIDNotFound):
		return nil, fmt.Errorf("list the group's members: %w", g.Err)
	}
	return describeConsumers(ctx, c, group)
}

// describeGroup waits for a coordinator, which a new cluster elects only when it is first asked about a group.
func describeGroup(ctx context.Context, c *kgo.Client, group string) (kadm.DescribedGroups, error) {
	const pause, timeout = 250 * time.Millisecond, 20 * time.Second
	for began := time.Now(); ; {
		groups, err := kadm.NewClient(c).DescribeGroups(ctx, group)
		cause := groups[group].Err
		if shards, ok := errors.AsType[*kadm.ShardErrors](err); ok && len(shards.Errs) > 0 {
			cause = shards.Errs[0].Err
		}
		if !conn.IsCoordinatorError(cause) || time.Since(began) > timeout || !task.Sleep(ctx, pause) {
			return groups, err
		}
	}
}

// describeConsumers lists the members under group.protocol: consumer. It finds none in a classic group, or on older brokers.
func describeConsumers(ctx context.Context, c *kgo.Client, group string) (Members, error) {
	if old, err := brokerWithout(ctx, c, kmsg.ConsumerGroupDescribe, 0); old != "" || err != nil {
		return nil, err
	}
	req := kmsg.NewPtrConsumerGroupDescribeRequest()
	req.Groups = []string{group}
	resp, err := req.RequestWith(ctx, c)
	if err != nil {
		return nil, fmt.Errorf("list the group's members: %w", err)
	}
	var found Members
	for _, rg := range resp.Groups {
		switch err := kerr.ErrorForCode(rg.ErrorCode); {
		case errors.Is(err, kerr.GroupIDNotFound), errors.Is(err, kerr.UnsupportedVersion):
		case err != nil:
			return nil, fmt.Errorf("list the group's members: %w", err)
		}
		for _, m := range rg.Members {
			p := MemberInfo{ID: m.MemberID, Client: m.ClientID, Host: strings.TrimPrefix(m.ClientHost, "/"),
				Instance: *cmp.Or(m.InstanceID, new(""))}
			for _, t := range m.Assignment.TopicPartitions {
				if t.Topic == group {
					p.Lanes = append(p.Lanes, t.Partitions...)
				}
			}
			found = append(found, p)
		}
	}
	return found, nil
}

// brokerWithout names a broker that lacks a version of a request, or returns "" if all that answer have it.
func brokerWithout(ctx context.Context, c *kgo.Client, key kmsg.Key, version int16) (broker string, err error) {
	all, err := kadm.NewClient(c).ApiVersions(ctx)
	if err != nil {
		return "", fmt.Errorf("fetch the brokers' API versions: %w", err)
	}
	for _, v := range all {
		if most, known := v.KeyMaxVersion(int16(key)); v.Err == nil && (!known || most < version) {
			return fmt.Sprint(v.NodeID), nil
		}
	}
	return "", nil
}
