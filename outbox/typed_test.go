package outbox_test

import (
	"fmt"
	"reflect"
	"strings"
	"testing"
	"time"

	"github.com/postrider/postrider/outbox"
)

type OrderShipped struct {
	No      string `json:"no"`
	Carrier string `json:"carrier"`
}

func (o OrderShipped) OutboxEvent() outbox.Event {
	return outbox.Event{AggregateType: "Order", AggregateID: o.No, Type: "OrderShipped"}
}

// WriteJSON takes such values directly. Encode is for Exec, Queue and tests, or to change an event before it is written.
func ExampleEncode() {
	e, err := outbox.Encode(OrderShipped{No: "o-71", Carrier: "DHL"})
	fmt.Println(e.Type, e.AggregateID, string(e.Payload), err)
	// Output: OrderShipped o-71 {"no":"o-71","carrier":"DHL"} <nil>
}

type (
	withChannel struct {
		OrderShipped
		Done chan int
	}
	withoutExports struct{ no string }
)

func (w withoutExports) OutboxEvent() outbox.Event { return outbox.Event{AggregateID: w.no} }

func TestEncode_NamesTheMistake(t *testing.T) {
	t.Parallel()
	for want, body := range map[string]outbox.Typed{
		"field Done":          withChannel{},
		"capitalize field no": withoutExports{},
		"is nil":              nil,
		"value is nil":        (*OrderShipped)(nil),
	} {
		if _, err := outbox.Encode(body); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %s", err, want)
		}
	}
}

func TestEncode_LeavesATombstoneAsItIs(t *testing.T) {
	t.Parallel()
	if e, err := outbox.Encode(outbox.Event{Type: "Deleted"}); err != nil || e.Payload != nil || e.Type != "Deleted" {
		t.Errorf("got %+v, %v", e, err)
	}
}

type withPayload struct{ No, Password string }

func (withPayload) OutboxEvent() outbox.Event {
	return outbox.Event{ID: "e", AggregateType: "A", AggregateID: "a", Type: "T", Topic: "t", Key: []byte("k"),
		Payload: []byte(`{"No":"1","Password":""}`), Headers: map[string]string{"content-type": "x"}, NotBefore: time.Unix(1, 0)}
}

func TestEncode_RefusesToIgnoreAPayload(t *testing.T) {
	t.Parallel()
	leaking := withPayload{"1", "hush"}
	if _, err := outbox.Encode(leaking); err == nil || !strings.Contains(err.Error(), "sets a Payload") {
		t.Errorf("got %v", err)
	}
	for _, body := range []outbox.Typed{leaking.OutboxEvent(), withPayload{No: "1"}} {
		if e, err := outbox.Encode(body); err != nil || !reflect.DeepEqual(e, leaking.OutboxEvent()) {
			t.Errorf("got %+v, %v", e, err)
		}
	}
}
