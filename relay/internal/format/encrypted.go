package format

import (
	"bytes"
	"errors"
	"regexp"
	"strings"

	"github.com/postrider/postrider/internal/base/diagnosis"
	"github.com/postrider/postrider/payload/protect"
	"github.com/postrider/postrider/relay/internal/event"
)

// ciphertext matches an encrypted value: a version byte of 1, a key id and at least 16 more bytes.
var ciphertext = regexp.MustCompile(`\{\s*"\$encrypted"\s*:\s*"A[Q-Za-f][\w+/\\=]{26,}"\s*\}`)

// idCheck rejects events whose writer encrypted fields for another id than the one that consumers will see.
// Its keys and rules may be nil.
type idCheck struct {
	prefix string
	keys   *protect.EncryptionKeys
	rules  *protect.Protector
}

func (c idCheck) validate(e *event.Event) *event.Failure {
	if !bytes.Contains(e.Payload, []byte(`"$encrypted"`)) || c.decrypt(e.ID, e.Payload) == nil {
		return nil
	}
	published, err := e.Payload, error(nil)
	if c.rules != nil {
		published, err = c.rules.Apply(e.ID, e.Type, e.Payload)
	}
	if err != nil || !ciphertext.Match(published) { // Transform reports the error
		return nil
	}
	failure := &event.Failure{Class: event.ClassPermanent, Code: "PAYLOAD_NOT_DECRYPTABLE"}
	switch err := c.decrypt(e.ID, published); {
	case c.prefix != "" && c.decrypt(strings.TrimPrefix(e.ID, c.prefix), e.Payload) == nil:
		failure.Text = "the writer encrypted fields for the event id without outbox.event_id_prefix, so consumers could not decrypt them"
		failure.Hint = diagnosis.Say("remove the prefix if the ids are unique without it, or have the writer encrypt for the prefixed id")
	case errors.Is(err, protect.ErrOtherEvent):
		failure.Text = "an encrypted field was altered or belongs to another event id, so consumers could not decrypt it"
		failure.Hint = diagnosis.Say("map outbox.columns.event_id to the id that the writer encrypts for, or fix the row")
	case err != nil && c.prefix != "":
		failure.Text = "encrypted fields are bound to the event id, which outbox.event_id_prefix changes, and the relay lacks the key to check them"
		failure.Hint = diagnosis.Say("set protect.encryption_key_file to the writer's keys and restart the relay")
	default:
		return nil
	}
	failure.Hint = failure.Hint.Say("; then run ").Run("postrider events retry EVENT_ID")
	return failure
}

func (c idCheck) decrypt(eventID string, payload []byte) error {
	if c.keys == nil {
		return errors.New("no keys")
	}
	_, err := c.keys.Decrypt(eventID, payload)
	return err
}
