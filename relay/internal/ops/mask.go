package ops

import (
	"errors"
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/postrider/postrider/internal/base/jsonpath"
	"github.com/postrider/postrider/internal/decode/cloudevents"
	"github.com/postrider/postrider/payload/protect"
	"github.com/postrider/postrider/relay/internal/config"
	"github.com/postrider/postrider/relay/internal/event"
	"github.com/postrider/postrider/relay/internal/ops/deadletters"
	"github.com/postrider/postrider/relay/internal/record"
)

// MaskPayload returns an event's payload for display, with every field of protect.rules masked. It needs no keys.
// An error says why nothing may be shown, and never quotes the payload.
func MaskPayload(cfg *config.Config, e *event.Event) ([]byte, error) {
	rules := displayRules(cfg, e.Type)
	if len(rules) == 0 || len(e.Payload) == 0 {
		return e.Payload, nil
	}
	if e.Malformed != nil { // the payload may be the whole column, in which the paths match nothing
		return nil, errors.New("the row is malformed")
	}
	payload, together := e.Payload, len(rules)
	if e.Type == "" { // one type's keep list must not reveal another type's fields
		together = 1
	}
	for group := range slices.Chunk(rules, together) {
		var err error
		if payload, err = mask(group, e, payload); err != nil {
			return nil, err
		}
	}
	return payload, nil
}

// maxNearMisses bounds the passes over a payload. One with more near misses is not shown.
const maxNearMisses = 16

// mask also masks the fields that the rules nearly name, for which a relay rejects the event.
func mask(rules []protect.Rule, e *event.Event, payload []byte) ([]byte, error) {
	for misses := 0; ; misses++ {
		p, err := protect.New(protect.Options{Rules: rules})
		if err != nil {
			return nil, err
		}
		masked, err := p.Apply(e.ID, e.Type, payload)
		var miss interface{ Field() string }
		if !errors.As(err, &miss) || misses == maxNearMisses {
			return masked, err
		}
		rules = append(slices.Clip(rules), protect.Rule{EventType: "*", Mask: []string{miss.Field()}, Exact: true})
	}
}

// MaskDeadLetter is MaskPayload for a dead-letter record. If rules apply, the result has no envelope. A record does not
// name its outbox, so with an outboxes list the rules of every entry apply.
func MaskDeadLetter(cfg *config.Config, l *deadletters.Full) ([]byte, error) {
	if l.Withheld {
		return nil, errors.New("the relay could not protect it; it remains in the database")
	}
	e := event.Event{ID: l.EventID, Type: l.Type, Payload: l.Payload}
	origins := []*config.Config{cfg}
	for _, entry := range cfg.Outboxes() {
		origins = append(origins, &entry.Config)
	}
	origins = slices.DeleteFunc(origins, func(c *config.Config) bool { return len(displayRules(c, e.Type)) == 0 })
	if len(origins) == 0 || len(e.Payload) == 0 {
		return e.Payload, nil
	}
	if len(cfg.Outboxes()) > 0 && origins[0] == cfg && len(origins) > 1 { // An entry's envelope is the one in use.
		origins = append(origins[1:], cfg)
	}
	envelope := origins[0].Record.Envelope
	if l.Group != "" && slices.ContainsFunc(origins, func(c *config.Config) bool { return c != cfg && c.Record.Envelope != envelope }) {
		return nil, errors.New("the outboxes with field rules differ in record.envelope; add --outbox NAME")
	}
	if slices.ContainsFunc(l.Headers, func(h kgo.RecordHeader) bool { return h.Key == cloudevents.WrappedHeader }) {
		event, err := cloudevents.Parse(e.Payload)
		if err != nil {
			return nil, errors.New("the value is not a CloudEvent")
		}
		e.Payload = event.Data
	}
	if envelope != record.EnvelopeNone && l.Group != "" { // the relay's copies have none
		value, _ := jsonpath.Read(e.Payload)
		inner := value.Find(jsonpath.Path{{Name: "payload"}})
		if inner == nil {
			return nil, fmt.Errorf("the value does not match record.envelope: %s", envelope)
		}
		if e.Payload = inner; envelope == record.EnvelopeEventuate {
			e.Payload = inner.Text()
		}
	}
	var err error
	for i := 0; err == nil && i < len(origins); i++ {
		e.Payload, err = MaskPayload(origins[i], &e)
	}
	return e.Payload, err
}

// displayRules returns the rules as masks, or none if no rule applies to the event type. An event without a type
// gets the rules of all types.
func displayRules(cfg *config.Config, eventType string) (rules []protect.Rule) {
	for _, r := range cfg.Protect.Rules {
		if eventType == "" {
			r.EventType = "*"
		}
		rules = append(rules, protect.Rule{EventType: r.EventType, Keep: r.Keep, Mask: slices.Concat(r.Drop, r.Mask, r.Hash, r.Encrypt), Exact: r.Exact})
	}
	if p, err := protect.New(protect.Options{Rules: rules}); err == nil && eventType != "" && !p.Covers(eventType, "$") {
		return nil
	}
	return rules
}
