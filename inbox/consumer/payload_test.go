package consumer

import (
	"encoding/base64"
	"encoding/hex"
	"encoding/json"
	"errors"
	"reflect"
	"strconv"
	"strings"
	"testing"
)

const (
	frame = "\x00\x00\x00\x00\x07"
	tea   = `{"sku":"TEA"}`
)

func inEnvelope(v string) string {
	return `{"eventId":"e1","eventType":"T","aggregateId":"a1","occurredAt":"2026-01-02T03:04:05Z","payload":` + v + `}`
}
func inEventuate(v string) string {
	return `{"headers":{"ID":"e1","event-type":"T"},"payload":` + strconv.Quote(v) + `}`
}
func withSchema(v string) string {
	return `{"schema":{"type":"string","optional":true},"payload":` + v + `}`
}
func withFields(v string) string { return `{"payload":` + v + `,"eventType":"T"}` }

// wrappings returns the payload in every combination of envelope and value format.
func wrappings(payload string) (all []string) {
	for _, v := range []string{payload, inEnvelope(payload), inEventuate(payload)} {
		all = append(all, frame+v)
		forms, b := []string{v}, []byte(v)
		for _, text := range []string{v, base64.StdEncoding.EncodeToString(b), base64.URLEncoding.EncodeToString(b), hex.EncodeToString(b)} {
			all, forms = append(all, text), append(forms, strconv.Quote(text))
		}
		for _, form := range forms {
			all = append(all, form, withSchema(form), withFields(form), withSchema(withFields(form)))
		}
	}
	return all
}

// withDeclaration declares columns if the value is from withFields, and otherwise denies them.
func withDeclaration(value string) Event {
	columns := strings.HasSuffix(strings.TrimRight(value, "}"), `,"eventType":"T"`)
	return Event{Payload: []byte(value), payloadColumns: &columns}
}

func decodes[T any](t *testing.T, want T, values ...string) {
	t.Helper()
	for _, value := range values {
		if got, err := Decode[T](withDeclaration(value)); err != nil || !reflect.DeepEqual(got, want) {
			t.Errorf("%q: got %+v, %v; want %+v", value, got, err, want)
		}
	}
}

func refuses[T any](t *testing.T, cause string, values ...string) {
	t.Helper()
	for _, value := range values {
		got, err := Decode[T](withDeclaration(value))
		if classOf(err) != ClassUndecodable || !strings.Contains(err.Error(), cause) || strings.Contains(err.Error(), "TEA") {
			t.Errorf("%q: got %+v, %v; want an error with %q", value, got, err, cause)
		}
	}
}

type order struct{ SKU string }

type ticket struct {
	order
	Concert string `json:"eventId,omitempty"`
}

type webhook struct {
	SKU     string
	Payload any
}

// checkedOrder has a default, validates itself and keeps its text.
type checkedOrder struct{ sku, raw string }

func (o *checkedOrder) UnmarshalJSON(b []byte) error {
	plain := order{SKU: "default"}
	if err := json.Unmarshal(b, &plain); err != nil || plain.SKU == "" {
		return errors.New("no sku")
	}
	*o = checkedOrder{plain.SKU, string(b)}
	return nil
}

// unwrappingOrder panics on anything but an envelope.
type unwrappingOrder order

func (o *unwrappingOrder) UnmarshalJSON(b []byte) error {
	var envelope struct{ Payload *order }
	err := json.Unmarshal(b, &envelope)
	o.SKU = envelope.Payload.SKU
	return err
}

func TestDecodeFindsThePayloadInEveryWrapper(t *testing.T) {
	decodes(t, order{"茶???>>>"}, wrappings(`{"sku":"茶???>>>"}`)...)
	decodes(t, &order{"TEA"}, wrappings(tea)...)
	decodes(t, order{}, wrappings(`{}`)...)
	decodes(t, []order{{"TEA"}}, wrappings(`[`+tea+`]`)...)
	decodes(t, map[string]int64{"n": 1<<63 - 1}, wrappings(`{"n":9223372036854775807}`)...)
	decodes(t, checkedOrder{"TEA", tea}, wrappings(tea)...)
	decodes(t, ticket{order: order{"TEA"}}, wrappings(tea)...)
	decodes(t, ticket{order{"TEA"}, "c"}, wrappings(`{"sku":"TEA","eventId":"c"}`)...)
	decodes(t, ticket{Concert: "c"}, wrappings(`{"eventId":"c"}`)...)
	decodes(t, map[string]any{"sku": "TEA"}, strconv.Quote(inEnvelope(tea)), frame+inEventuate(tea))
	decodes(t, (*order)(nil), "null", withSchema("null"), withFields("null"), inEnvelope("null"))
	decodes(t, struct{ SKU, EventType string }{"TEA", "T"}, withFields(`{"sku":"TEA","eventType":"T"}`))
}

func TestDecodeKeepsAPayloadsOwnMemberNamedPayload(t *testing.T) {
	decodes(t, webhook{"TEA", "x"}, wrappings(`{"payload":"x","sku":"TEA"}`)...)
	decodes(t, order{"TEA"}, wrappings(`{"payload":{"sku":"other"},"sku":"TEA"}`)...)
	decodes(t, ticket{order: order{"TEA"}}, wrappings(`{"payload":"x","sku":"TEA"}`)...)
	decodes(t, ticket{Concert: "c"}, wrappings(`{"eventId":"c","payload":{"sku":"other"}}`)...)
	decodes(t, struct{ Payload order }{order{"TEA"}}, wrappings(`{"payload":`+tea+`}`)...)
	decodes(t, webhook{SKU: "TEA"}, inEnvelope(tea))
}

func TestDecodeGivesTheWrapperToATypeThatParsesIt(t *testing.T) {
	type envelope struct {
		EventID string
		Body    order `json:"payload"`
	}
	decodes(t, envelope{"e1", order{"TEA"}}, inEnvelope(`{"sku":"TEA","eventId":"c"}`), withSchema(inEnvelope(tea)))
	refuses[envelope](t, "number", inEnvelope(`{"sku":1,"eventId":"c"}`))
	decodes(t, struct{ Payload string }{tea}, inEventuate(tea), withSchema(strconv.Quote(tea)), withFields(strconv.Quote(tea)))
	decodes(t, struct{ AggregateID string }{"a1"}, inEnvelope(tea), inEnvelope("1"))
	decodes(t, struct{}{}, inEventuate("text"))
	decodes(t, unwrappingOrder{"TEA"}, inEnvelope(tea), withFields(tea))
	decodes(t, json.RawMessage(inEnvelope(tea)), inEnvelope(tea))
	decodes(t, map[string]any{"payload": map[string]any{"sku": "TEA"}, "eventType": "T"}, withFields(tea))
	decodes(t, tea, strconv.Quote(tea))
}

func TestDecodeFailsInsteadOfLeavingFieldsEmpty(t *testing.T) {
	refuses[ticket](t, "number", wrappings(`{"sku":1}`)...)
	refuses[ticket](t, "array", wrappings(`["TEA"]`)...)
	refuses[checkedOrder](t, "cannot decode", wrappings(`{"sku":""}`)...)
	refuses[order](t, "string", inEventuate("TEA"), withSchema(`"TEA"`), withFields(`"TEA"`))
	refuses[order](t, "not JSON", "Struct{sku=TEA}", "")
	refuses[any](t, "Avro", frame+"\x06TEA", frame+"2", frame)
	refuses[struct{ SKU, EventType string }](t, "both beside and inside", withFields(tea))
}

func FuzzDecode(f *testing.F) {
	for _, value := range wrappings(tea) {
		f.Add([]byte(value))
	}
	f.Fuzz(func(t *testing.T, value []byte) {
		_, _ = Decode[webhook](Event{Payload: value})
		_, _ = Decode[*checkedOrder](Event{Payload: value})
		_, _ = Decode[map[string][]webhook](Event{Payload: value})
		sku := strings.ToValidUTF8(string(value), "")
		payload, _ := json.Marshal(order{sku})
		decodes(t, order{sku}, withSchema(withFields(inEnvelope(string(payload)))))
	})
}
