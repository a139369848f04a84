package kafka

import (
	"errors"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/postrider/postrider/relay"
)

// forbidden says whether a right is missing.
func forbidden(err error) bool {
	return errors.Is(err, kerr.GroupAuthorizationFailed) || errors.Is(err, kerr.TopicAuthorizationFailed) ||
		errors.Is(err, kerr.ClusterAuthorizationFailed) || errors.Is(err, kerr.TransactionalIDAuthorizationFailed)
}

// grant is the command that gives the right whose lack err tells of, for control topic, group and transactional ids,
// which bear the same name; "" when err is about something else.
func (s *Sink) grant(name string, err error) string {
	switch {
	case errors.Is(err, kerr.TransactionalIDAuthorizationFailed):
		return s.fill(hintTransactions, name)
	case errors.Is(err, kerr.GroupAuthorizationFailed):
		return s.fill(hintGroup, name)
	case errors.Is(err, kerr.TopicAuthorizationFailed), errors.Is(err, kerr.ClusterAuthorizationFailed):
		return s.fill(hintControl, name)
	}
	return ""
}

// setup puts a broker's refusal into a person's words, with the next step. Without one the refusal may pass.
func (g *Group) setup(err error) *relay.SetupError {
	e := &relay.SetupError{Kind: relay.SetupUsage, Thing: "group " + g.topic, Reason: err.Error(), Err: err}
	who := g.lend.cfg.Principal()
	switch {
	case forbidden(err):
		e.Kind, e.Fix = relay.SetupPermission, g.lend.grant(g.topic, err)
		switch {
		case errors.Is(err, kerr.TransactionalIDAuthorizationFailed):
			e.Thing, e.Reason = "transactional ids "+g.topic+"/…", who+" is not authorized to use them"
		case errors.Is(err, kerr.GroupAuthorizationFailed):
			e.Reason = who + " is not authorized to join it"
		default:
			e.Thing, e.Reason = "topic "+g.topic, who+" is not authorized to create, read or write the control topic"
		}
	case errors.Is(err, kerr.SaslAuthenticationFailed):
		e.Kind, e.Reason = relay.SetupPermission, "authentication as "+strings.TrimPrefix(who, "User:")+" failed (SASL_AUTHENTICATION_FAILED)"
	case errors.Is(err, kerr.FencedInstanceID):
		e.Kind, e.Thing = relay.SetupConflict, "kafka.group.instance.id "+g.lend.cfg.InstanceID
		e.Reason, e.Fix = "another relay joined with the same id and replaced this one", "give each relay a unique id\nor run only one relay"
	case errors.Is(err, kerr.InconsistentGroupProtocol):
		e.Kind, e.Reason = relay.SetupConflict, "its members use an unknown assignment protocol; they are not relays, or run a different version"
		e.Fix = "list them: postrider lanes reset --dry-run\nif they are relays of this outbox, stop them; otherwise choose another outbox.name"
	case errors.Is(err, kerr.GroupMaxSizeReached):
		e.Kind, e.Reason, e.Fix = relay.SetupConflict, "has reached the brokers' member limit (group.max.size)", "run fewer relays\nor raise group.max.size"
	case errors.Is(err, kerr.InvalidSessionTimeout):
		e.Thing, e.Reason = "relay.session_timeout", g.o.SessionTimeout.String()+" is outside the range the brokers allow"
		e.Fix = "choose a value between group.min.session.timeout.ms (6s by default) and group.max.session.timeout.ms"
	case errors.Is(err, kerr.InvalidReplicationFactor):
		e.Thing, e.Reason = "topic "+g.topic, "cannot be created: "+err.Error()
		e.Fix = "set relay.create_topics (partitions and replication_factor) with no more replicas than brokers, for the relay or once for postrider lanes reset"
	}
	return e
}
