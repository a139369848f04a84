package kafka

import (
	"context"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/postrider/postrider/internal/base/wait"
)

const (
	// lastCommitTimeout bounds the last offset commit. If it fails, the inbox skips what is read again.
	lastCommitTimeout = 3 * time.Second
	// leaveTimeout bounds leaving the group, whose coordinator may be silent, or may be waiting for other members.
	leaveTimeout = time.Second
	// forceLeaveTimeout bounds the request that removes a member whose client could not leave.
	forceLeaveTimeout = time.Second / 2
)

// drain ends everything in order: running handlers, the offsets, the membership.
func (m *Member) drain() {
	all := m.Owned()
	m.quiesce(all, m.ShutdownTimeout)
	m.saveLast(context.Background(), all)
	ctx, cancel := context.WithTimeout(context.Background(), lastCommitTimeout)
	defer cancel()
	m.commit(ctx, all)
	m.forget(all)
	m.cancelWork()
	m.leave()
	ended := make(chan struct{})
	go func() { m.running.Wait(); close(ended) }()
	wait.For(ended, cancelTimeout)
}

// leave ends the membership and closes the client. The client would first wait for a pending join, which can take another
// member's whole session. So after leaveTimeout, a separate request removes this member and the client is aborted.
func (m *Member) leave() {
	client := m.client.Load()
	ctx, cancel := context.WithTimeout(context.Background(), leaveTimeout)
	defer cancel()
	_ = client.LeaveGroupContext(ctx) // If this fails, the session expires.
	if ctx.Err() != nil {
		forceLeave(client, m.Group)
		m.abort()
	}
	client.Close()
}

// forceLeave takes a member out of the group. One that has an instance id will be back and stays.
func forceLeave(client *kgo.Client, group string) {
	id, _ := client.GroupMetadata()
	if instance, _ := client.OptValue(kgo.InstanceID).(string); id == "" || instance != "" {
		return
	}
	ctx, cancel := context.WithTimeout(context.Background(), forceLeaveTimeout)
	defer cancel()
	request := kmsg.NewPtrLeaveGroupRequest()
	request.Group, request.MemberID = group, id
	request.Members = []kmsg.LeaveGroupRequestMember{{MemberID: id}}
	_, _ = request.RequestWith(ctx, client)
}
