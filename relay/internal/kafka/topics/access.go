package topics

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/postrider/postrider/internal/base/diagnosis"
	"github.com/postrider/postrider/relay/internal/kafka/conn"
)

// Denied returns the topics on which the brokers refuse an operation, by name. It leaves out those that are known not to exist.
func Denied(ctx context.Context, client kmsg.Requestor, op kadm.ACLOperation, names []string) (denied []string, err error) {
	_, denied, err = access(ctx, client, op, names)
	return denied, err
}

// access divides topics by whether the brokers allow an operation. They deny a topic without any ACL whether or not it exists.
func access(ctx context.Context, client kmsg.Requestor, op kadm.ACLOperation, names []string) (allowed, denied []string, err error) {
	if len(names) == 0 {
		return nil, nil, nil
	}
	req := kmsg.NewPtrMetadataRequest()
	req.IncludeTopicAuthorizedOperations = true
	for _, name := range slices.Compact(slices.Sorted(slices.Values(names))) {
		req.Topics = append(req.Topics, kmsg.MetadataRequestTopic{Topic: &name})
	}
	resp, err := req.RequestWith(ctx, client)
	if err != nil {
		return nil, nil, fmt.Errorf("look up the topics' ACLs: %w", err)
	}
	for _, t := range resp.Topics {
		switch err := kerr.ErrorForCode(t.ErrorCode); {
		case t.Topic == nil:
		case errors.Is(err, kerr.TopicAuthorizationFailed), err == nil && Denies(kadm.DecodeACLOperations(t.AuthorizedOperations), op):
			denied = append(denied, *t.Topic)
		case err == nil:
			allowed = append(allowed, *t.Topic)
		}
	}
	slices.Sort(denied)
	return allowed, denied, nil
}

// CheckWrite fails if a configured topic is Denied for writing, or if a recently used one is and none of the others is
// allowed. One is enough there, because the rest may have been retired.
func CheckWrite(ctx context.Context, c *conn.Conn, configured, recent []string) error {
	ctx, cancel := context.WithTimeout(ctx, c.Config.RequestTimeout)
	defer cancel()
	allowed, denied, err := access(ctx, c.Client(), kadm.OpWrite, slices.Concat(configured, recent))
	refuse := func(topic, detail string) error {
		return diagnosis.Permission.New("topic "+topic,
			c.Config.Principal()+" is not authorized to write"+detail).Then(c.Hint(conn.HintTopicACL, topic))
	}
	for _, topic := range denied {
		if slices.Contains(configured, topic) {
			return refuse(topic, "")
		}
	}
	if len(denied) > 0 && !slices.ContainsFunc(allowed, func(topic string) bool { return slices.Contains(recent, topic) }) {
		return refuse(denied[0], " to it, or to any other topic of the recently sent events")
	}
	return err
}
