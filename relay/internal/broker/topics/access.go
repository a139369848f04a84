package topics

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/postrider/postrider/relay"
	"github.com/postrider/postrider/relay/internal/broker/conn"
)

// Denied returns the topics on which the brokers refuse an operation, by name. It leaves out those that are known not to exist.
func Denied(ctx context.Context, client kmsg.Requestor, op kadm.ACLOperation, names []string) (denied []string, err error) {
	if len(names) == 0 {
		return nil, nil
	}
	req := kmsg.NewPtrMetadataRequest()
	req.IncludeTopicAuthorizedOperations = true
	for _, name := range slices.Compact(slices.Sorted(slices.Values(names))) {
		req.Topics = append(req.Topics, kmsg.MetadataRequestTopic{Topic: &name})
	}
	resp, err := req.RequestWith(ctx, client)
	if err != nil {
		return nil, fmt.Errorf("look up the topics' ACLs: %w", err)
	}
	for _, t := range resp.Topics {
		err := kerr.ErrorForCode(t.ErrorCode)
		if t.Topic != nil && (errors.Is(err, kerr.TopicAuthorizationFailed) || err == nil && Denies(kadm.DecodeACLOperations(t.AuthorizedOperations), op)) {
			denied = append(denied, *t.Topic)
		}
	}
	slices.Sort(denied)
	return denied, nil
}

// CheckWrite fails if one of the topics is Denied for writing.
func CheckWrite(ctx context.Context, c *conn.Conn, names []string) error {
	ctx, cancel := context.WithTimeout(ctx, c.Config.RequestTimeout)
	defer cancel()
	denied, err := Denied(ctx, c.Client(), kadm.OpWrite, names)
	if len(denied) == 0 {
		return err
	}
	return &relay.SetupError{Kind: relay.SetupPermission, Thing: "topic " + denied[0],
		Reason: c.Config.Principal() + " is not authorized to write", Fix: c.Hint(conn.HintTopicACL, denied[0])}
}
