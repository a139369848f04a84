package doctor

import (
	"context"
	"strings"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/postrider/postrider/internal/base/diagnosis"
	"github.com/postrider/postrider/relay/internal/kafka/topics"
)

// resumeACL notes an ACL that a log-only relay does without, so that an operator does not first learn of it in an outage.
func (d *doctor) resumeACL(ctx context.Context, client *kgo.Client) error {
	denied, err := topics.Denied(ctx, client, kadm.OpRead, d.eventTopics(ctx))
	if err != nil {
		d.Skip(diagnosis.Message(err), topics.IDACL)
	} else if len(denied) > 0 {
		d.Note(topics.IDACL, diagnosis.Say("if the log position is lost, source resume needs Read on the event topics, which this user lacks on "+strings.Join(denied, ", ")))
	}
	return nil
}
