package control

import (
	"errors"
	"fmt"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/postrider/postrider/internal/base/diagnosis"
	"github.com/postrider/postrider/relay/internal/kafka/conn"
	"github.com/postrider/postrider/relay/internal/kafka/progress"
)

// HintReset is the remedy for a control topic or group that does not match the configuration.
var HintReset = diagnosis.Say("stop all relays and run: ").Run("postrider lanes reset")

var errNoResult = errors.New("no result from the broker")

// GrantHint returns the command that adds the ACL which an error reports as missing, or "" for any other error.
func (t *Topic) GrantHint(err error) diagnosis.Text {
	var grant string
	switch {
	case errors.Is(err, kerr.TransactionalIDAuthorizationFailed):
		grant = "--operation Write --operation Describe --transactional-id '{topic}' --resource-pattern-type prefixed"
	case errors.Is(err, kerr.GroupAuthorizationFailed):
		grant = "--operation Read --group '{topic}'"
	case conn.IsForbidden(err):
		grant = "--operation Read --operation Write --operation Create --operation DescribeConfigs --topic '{topic}'"
	default:
		return nil
	}
	return t.Conn.Hint(diagnosis.Say("add the ACL: ").Run("kafka-acls.sh --bootstrap-server {servers} --add --allow-principal '{principal}' "+grant), t.Name)
}

// ExplainForbidden applies Explain to a missing ACL, and returns any other error as it is.
func (t *Topic) ExplainForbidden(err error) error {
	if conn.IsForbidden(err) && diagnosis.As(err) == nil {
		return t.Explain(err)
	}
	return err
}

// Unreadable describes progress that cannot be decoded. A relay never guesses at it, because that could repeat events.
func Unreadable(lane int32, where string, err error) error {
	if !errors.Is(err, progress.ErrNewer) {
		return &diagnosis.Diagnosis{Reason: fmt.Sprintf("lane %d, %s: %v", lane, where, err), Fix: HintReset, Err: err}
	}
	return diagnosis.Conflict.New(fmt.Sprintf("progress of lane %d", lane), err.Error()).Wrap(err).
		Say("run that version until all events it sent are marked, or upgrade this relay to it\nif another program wrote to the control topic, ").Then(HintReset)
}

// Explain describes a broker's error for an operator. If the result has no Fix, the error may be temporary.
func (t *Topic) Explain(err error) *diagnosis.Diagnosis {
	e := diagnosis.Usage.New("group "+t.Name, err.Error()).Wrap(err)
	who := t.Conn.Config.Principal()
	switch {
	case conn.IsForbidden(err):
		e.Kind, e.Fix = diagnosis.Permission, t.GrantHint(err)
		switch {
		case errors.Is(err, kerr.TransactionalIDAuthorizationFailed):
			e.Thing, e.Reason = "transactional ids "+t.Name+"/…", who+" is not authorized to use them"
		case errors.Is(err, kerr.GroupAuthorizationFailed):
			e.Reason = who + " is not authorized to join it"
		default:
			e.Thing, e.Reason = "topic "+t.Name, who+" is not authorized to create, read or write the control topic"
		}
	case errors.Is(err, kerr.SaslAuthenticationFailed):
		e.Kind, e.Reason = diagnosis.Permission, "authentication as "+strings.TrimPrefix(who, "User:")+" failed (SASL_AUTHENTICATION_FAILED)"
	case errors.Is(err, kerr.FencedInstanceID):
		e.Kind, e.Thing = diagnosis.Conflict, "kafka.group.instance.id "+t.Conn.Config.InstanceID
		e.Reason, e.Fix = "another relay joined with the same id and replaced this one", diagnosis.Say("give each relay a unique id\nor run only one relay")
	case errors.Is(err, kerr.InconsistentGroupProtocol):
		e.Kind, e.Reason = diagnosis.Conflict, "its members use an unknown assignment protocol; they are not relays, or run a different version"
		e.Fix = diagnosis.Say("list them: ").Run("postrider lanes reset --dry-run").Say("\nif they are relays of this outbox, stop them; otherwise choose another outbox.name")
	case errors.Is(err, kerr.GroupMaxSizeReached):
		e.Kind, e.Reason, e.Fix = diagnosis.Conflict, "has reached the brokers' member limit (group.max.size)", diagnosis.Say("run fewer relays\nor raise group.max.size")
	case errors.Is(err, kerr.InvalidSessionTimeout):
		e.Thing, e.Reason = "relay.session_timeout", t.SessionTimeout.String()+" is outside the range the brokers allow"
		e.Fix = diagnosis.Say("choose a value between group.min.session.timeout.ms (6s by default) and group.max.session.timeout.ms")
	case errors.Is(err, kerr.InvalidReplicationFactor):
		e.Thing, e.Reason = "topic "+t.Name, "cannot be created: "+err.Error()
		e.Fix = diagnosis.Say("set relay.create_topics (partitions and replication_factor) with no more replicas than brokers, for the relay or once for ").Run("postrider lanes reset")
	}
	return e
}
