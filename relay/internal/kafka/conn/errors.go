package conn

import (
	"errors"
	"fmt"
	"net"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/postrider/postrider/internal/base/diagnosis"
	"github.com/postrider/postrider/internal/base/shellquote"
	"github.com/postrider/postrider/relay/internal/event"
	"github.com/postrider/postrider/relay/internal/kafka/settings"
	"github.com/postrider/postrider/relay/internal/text/advice"
)

// Codes of failures that do not come from a broker.
const (
	CodeHeld                = "HELD"
	CodeSuspect             = "SUSPECT"
	CodeBufferFull          = "BUFFER_FULL"
	CodePartitionOutOfRange = "PARTITION_OUT_OF_RANGE"
	CodeUnreachable         = "BROKER_UNREACHABLE"
	CodeTLS                 = "TLS_REFUSED"
	CodeFenced              = "FENCED"
	CodeCancelled           = "WRITE_CANCELLED"
	CodeClosed              = "SINK_CLOSED"
	CodeClient              = "CLIENT_ERROR"
)

// ErrEventTime replaces INVALID_TIMESTAMP for a record that has its event's timestamp instead of this host's. It makes
// the event fail, where waiting for a clock to be corrected would block the partition.
var ErrEventTime = errors.New("the event's timestamp is too far from the broker's clock")

// classify returns an error's meaning, and the code under which it is reported.
func classify(err error) (meaning, string) {
	if errors.Is(err, ErrEventTime) {
		return badEventTime, kerr.InvalidTimestamp.Message
	}
	if broker, ok := errors.AsType[*kerr.Error](err); ok {
		if m, known := meanings[broker]; known {
			return m, broker.Message
		}
		return unexpected, broker.Message
	}
	switch {
	case errors.Is(err, kgo.ErrClientClosed):
		return meaning{class: event.ClassUnavailable}, CodeClosed
	case errors.Is(err, kgo.ErrMaxBuffered):
		return meaning{class: event.ClassUnavailable}, CodeBufferFull
	case isCertificate(err):
		return meaning{class: event.ClassRelay, hint: diagnosis.Say("check the ssl.* properties")}, CodeTLS
	case isNetwork(err):
		return clusterOutage, CodeUnreachable
	}
	// The rest comes from the client library, such as a timeout or an abort, and is never the record's fault.
	return meaning{class: event.ClassUnavailable}, CodeClient
}

// isNetwork includes a context that has ended, because it bounded the wait for a broker.
func isNetwork(err error) bool {
	var opErr *net.OpError
	var eof *kgo.ErrFirstReadEOF
	return errors.As(err, &opErr) || isDNS(err) || errors.As(err, &eof) || kgo.IsRetryableBrokerErr(err) || IsContext(err)
}

// RejectsBatch reports whether an error applies to a whole batch, although a single record may have caused it.
func RejectsBatch(err error) bool {
	m, _ := classify(err)
	return m.batch
}

// IsProducerError reports whether an error concerns a transaction or its id, not a record or a partition.
func IsProducerError(err error) bool {
	if err == nil {
		return false
	}
	m, _ := classify(err)
	return m.hint.String() == hintProducer || IsCoordinatorError(err) || errors.Is(err, kerr.TransactionalIDAuthorizationFailed)
}

// IsCoordinatorError reports whether a coordinator has moved, or is not elected yet.
func IsCoordinatorError(err error) bool {
	return errors.Is(err, kerr.NotCoordinator) || errors.Is(err, kerr.CoordinatorNotAvailable) || errors.Is(err, kerr.CoordinatorLoadInProgress)
}

// IsTopicGone reports whether a topic was deleted, and perhaps created again.
func IsTopicGone(err error) bool {
	return errors.Is(err, kerr.UnknownTopicOrPartition) || errors.Is(err, kerr.UnknownTopicID) || errors.Is(err, kerr.InconsistentTopicID)
}

// IsForbidden reports whether an ACL is missing.
func IsForbidden(err error) bool {
	return errors.Is(err, kerr.GroupAuthorizationFailed) || errors.Is(err, kerr.TopicAuthorizationFailed) ||
		errors.Is(err, kerr.ClusterAuthorizationFailed) || errors.Is(err, kerr.TransactionalIDAuthorizationFailed)
}

// Failure describes an error that a topic's records have met.
func (c *Conn) Failure(topic string, err error) *event.Failure {
	m, code := classify(err)
	if m.hint.String() == hintCreate.String() && c.Options.CreateTopics != (CreateTopics{}) {
		m.hint = diagnosis.Say(HintCreating)
	}
	f := &event.Failure{Class: m.class, Code: code, Hint: c.Hint(m.hint, topic), Text: fmt.Sprintf("topic %s: %s", topic, err)}
	if broker, ok := errors.AsType[*kerr.Error](err); ok {
		f.Text = fmt.Sprintf("topic %s: %s", topic, strings.TrimSuffix(broker.Description, "."))
	}
	if m.perTopic {
		f.Class = event.ClassUnavailable
	}
	if m.grace {
		f.Grace = c.Options.UnknownTopicGrace
	}
	return f
}

// RequestFailure is Failure for an error that no single record has caused, even if its code can also reject one.
func (c *Conn) RequestFailure(topic string, err error) *event.Failure {
	f := c.Failure(topic, err)
	switch {
	case RejectsBatch(err):
		f.Class, f.Hint = event.ClassUnavailable, maybeTransient.hint
	case errors.Is(err, kgo.ErrClientClosed) && c.LoweredLimit() > 0:
		f.Code, f.Text = CodeUnreachable, "topic "+topic+": a broker closed the connection on a large request; retrying with smaller ones"
	}
	return f
}

// Held is the failure of a record that follows a rejected one with the same key.
func Held(topic string) *event.Failure {
	return &event.Failure{Class: event.ClassHeld, Code: CodeHeld, Text: "topic " + topic + ": an earlier record with the same key has failed"}
}

// Cancelled is the failure of a record whose context ended before it was sent.
func Cancelled() *event.Failure {
	return &event.Failure{Class: event.ClassUnavailable, Code: CodeCancelled, Text: "the relay stopped before the record was sent"}
}

// Hint replaces {servers}, {principal}, {replicas} and {topic} in a remedy.
func (c *Conn) Hint(hint diagnosis.Text, topic string) diagnosis.Text {
	if !strings.Contains(hint.String(), "{") {
		return hint
	}
	var principal string
	if strings.Contains(hint.String(), "{principal}") {
		principal = c.Config.Principal() // This may decrypt a keystore.
	}
	if principal == settings.Anonymous {
		hint = diagnosis.Say("set credentials, or, for every unauthenticated client, ").Then(hint)
	}
	inQuotes := strings.NewReplacer("'", `'\''`).Replace
	replicas := min(max(c.Brokers(), 1), 3)
	servers := shellquote.Word(strings.Join(c.Config.Seeds, ","))
	if c.Config.UsesTLS() || c.Config.UsesSASL() { // Hints are stored and served, so the file's path is left to package advice.
		servers += " --command-config " + advice.ClientProperties
	}
	return hint.Replace("{replicas}", strconv.Itoa(int(replicas)), "{servers}", servers,
		"{topic}", inQuotes(topic), "{principal}", inQuotes(principal))
}
