package control

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/postrider/postrider/relay/internal/kafka/conn"
	"github.com/postrider/postrider/relay/internal/kafka/progress"
)

// These requests tell whether a new relay can replace a running one. They change nothing.

// ErrNotCreated means that the control topic does not exist, and that nothing is known to prevent its creation.
var ErrNotCreated = errors.New("the control topic does not exist yet")

// Inspect is Prepare without creating the topic.
func (t *Topic) Inspect(ctx context.Context) error {
	if err := t.checkGroupProtocol(ctx); err != nil {
		return err
	}
	detail, err := t.inspect(ctx)
	if errors.Is(err, ErrNotCreated) {
		return cmp.Or(t.checkCreation(ctx), err)
	}
	return cmp.Or(t.checkACLs(detail), err)
}

// inspect looks the topic up and checks its layout. The caller checks the ACLs, which doctor reports separately.
func (t *Topic) inspect(ctx context.Context) (kadm.TopicDetail, error) {
	detail, err := t.Cache.Detail(ctx, t.Name)
	if errors.Is(err, kerr.UnknownTopicOrPartition) {
		return kadm.TopicDetail{}, ErrNotCreated
	} else if err != nil {
		return kadm.TopicDetail{}, fmt.Errorf("look up the control topic: %w", err)
	}
	return detail, t.checkLayout(ctx, detail)
}

func (t *Topic) checkCreation(ctx context.Context) error {
	result, err := t.request(ctx, t.Conn.Admin().ValidateCreateTopics, t.Replication)
	if err != nil {
		return fmt.Errorf("check that the control topic can be created: %w", err)
	}
	return t.creationError(result)
}

// CheckGroup fails if this client may not join the group.
func (t *Topic) CheckGroup(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, t.Conn.Config.RequestTimeout)
	defer cancel()
	if err := t.checkGroupACL(ctx, t.Conn.Admin()); conn.IsForbidden(err) {
		return t.Explain(err)
	} else if errors.Is(err, kgo.ErrClientClosed) {
		return err
	}
	return ctx.Err() // A relay also works on brokers that do not describe groups.
}

// HasOtherRelay reports whether the group is known to have a member other than run, and has not lost its database.
func (t *Topic) HasOtherRelay(ctx context.Context, run string) bool {
	members, _ := t.Members(ctx)
	if !slices.ContainsFunc(members, func(m MemberInfo) bool { return m.Client != run }) {
		return false
	}
	_, _ = t.Lookup(ctx) // The next request needs the topic's id. Without offsets, the member counts.
	offsets, _ := t.FetchOffsets(ctx, []int32{progress.FirstLane}, false)
	return !slices.ContainsFunc(offsets, func(o Offset) bool { return o.Metadata.Origin != nil && o.Metadata.Origin.Down })
}
