package deadletters

import (
	"errors"
	"fmt"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/postrider/postrider/internal/base/diagnosis"
	"github.com/postrider/postrider/internal/base/shellquote"
	"github.com/postrider/postrider/internal/kafka/copytopic"
)

// fixCompacted is conditional because the topic may be an application's, whose old records are its current state.
const fixCompacted = "if it holds only dead-letter or replayed records, set its cleanup.policy to delete, which expires those older than retention.ms"

// explain puts a broker's answer into the words of a person's problem.
func (t *Topic) explain(err error) error {
	if diagnosis.As(err) != nil {
		return err
	}
	e := &diagnosis.Diagnosis{Thing: "dead-letter topic " + t.name, Err: err}
	var write *writeError
	other := errors.As(err, &write) && write.topic != t.name
	if other {
		e.Thing = "topic " + write.topic
	}
	switch {
	case errors.Is(err, kerr.UnknownTopicOrPartition) && other:
		e.Kind, e.Reason, e.Fix = diagnosis.NotFound, "does not exist", diagnosis.Say("create it, then try again")
	case errors.Is(err, kerr.UnknownTopicOrPartition), errors.Is(err, kerr.UnknownTopicID):
		e.Kind, e.Reason = diagnosis.NotFound, "does not exist"
		seeds, _ := t.c.OptValue(kgo.SeedBrokers).([]string)
		e.Fix = diagnosis.Say("if no event has been dead-lettered yet, create it before the consumer needs it: ").
			Run(fmt.Sprintf("kafka-topics.sh --bootstrap-server %s --create --topic %s --config retention.ms=-1 --config max.message.bytes=%d", shellquote.Word(strings.Join(seeds, ",")), shellquote.Word(t.name), copytopic.MaxBytes)).
			Say("\nif the consumer uses a different topic, pass --group NAME or --topic NAME")
	case errors.Is(err, kerr.InvalidTopicException):
		e.Kind, e.Reason, e.Fix = diagnosis.Usage, "invalid name: only letters, digits, '.', '_' and '-' are allowed", diagnosis.Say("correct --group or --topic")
	case errors.Is(err, kerr.MessageTooLarge) && other:
		e.Kind, e.Thing = diagnosis.Conflict, "dead-letter record "+write.letter
		e.Reason = "is larger than topic " + write.topic + " allows (" + kerr.MessageTooLarge.Message + ")"
		e.Fix = diagnosis.Say("raise max.message.bytes of that topic to match the dead-letter topic\nor discard the record")
	case errors.Is(err, kerr.TopicAuthorizationFailed) && other:
		e.Kind, e.Reason = diagnosis.Permission, "this user is not authorized to write to it ("+kerr.TopicAuthorizationFailed.Message+")"
		e.Fix = diagnosis.Say("grant Write on it")
	case errors.Is(err, kerr.TopicAuthorizationFailed):
		e.Kind, e.Reason = diagnosis.Permission, "this user is not authorized to use it ("+kerr.TopicAuthorizationFailed.Message+")"
		e.Fix = diagnosis.Say("to view records, grant Read on it\nto replay or discard, also grant Write on it, and Write and Create on the destination topic")
	case errors.Is(err, kerr.TransactionalIDAuthorizationFailed):
		e.Kind, e.Thing = diagnosis.Permission, "transactional id "+t.transactionalID()
		e.Reason = "this user is not authorized to use it (" + kerr.TransactionalIDAuthorizationFailed.Message + ")"
		e.Fix = diagnosis.Say("grant Write on it")
	case isFenced(err):
		e.Kind, e.Reason = diagnosis.Conflict, "another process started replaying or discarding its records"
		e.Fix = diagnosis.Say("check what remains with ").Run("postrider deadletters list --group GROUP").Say(", then try again")
	case errors.Is(err, kerr.InvalidRecord):
		e.Kind, e.Reason, e.Fix = diagnosis.Conflict, "is compacted and rejects records without a key", diagnosis.Say(fixCompacted)
	default:
		return err
	}
	return e
}

func isFenced(err error) bool {
	return errors.Is(err, kerr.ProducerFenced) || errors.Is(err, kerr.InvalidProducerEpoch) || errors.Is(err, kerr.InvalidTxnState) ||
		errors.Is(err, kerr.InvalidProducerIDMapping)
}

func notThere(topic, id string) error {
	return diagnosis.NotFound.New("dead-letter record "+id, "is not in "+topic).
		Say("check ").Run("postrider deadletters list --group GROUP").Say("; old records expire with the topic's retention")
}

// Vanished is for an event whose last record Kafka has deleted since a release was planned.
func Vanished(eventID string) error {
	return diagnosis.Conflict.New("event "+eventID, "was deleted from Kafka meanwhile").
		Say("release its key again, which gives the event up")
}

// refusals are the reasons why nothing was done, of which the first ones are told.
type refusals struct {
	told []error
	more int
}

const mostRefusals = 10

func (r *refusals) add(thing, reason string, fix diagnosis.Text) {
	if len(r.told) == mostRefusals {
		r.more++
		return
	}
	r.told = append(r.told, diagnosis.Conflict.New(thing, reason).Then(fix))
}

func (r *refusals) err() error {
	if r.more > 0 {
		return errors.Join(append(r.told, fmt.Errorf("and %d more", r.more))...)
	}
	return errors.Join(r.told...)
}

// name is how a letter is called in what people read.
func name(l *Letter) string {
	parts := []string{"dead-letter record", l.Position.String()}
	if l.EventID != "" {
		parts = append(parts, "(event "+l.EventID+")")
	}
	return strings.Join(parts, " ")
}
