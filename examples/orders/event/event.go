// Package event is the contract of the topic: what the order service says, and all that the services behind it
// know of an order. It refuses to know how events are written, sent or applied.
package event

// DefaultTopic is where the events go unless a service is told otherwise.
const DefaultTopic = "order-events"

// AggregateType is what the events are about. Their key is the order number, so that events of one order stay in
// order.
const AggregateType = "Order"

// The types. An order begins with OrderCreated; then its payment succeeds or fails; it may be cancelled until it
// has failed.
const (
	OrderCreated   = "OrderCreated"
	OrderPaid      = "OrderPaid"
	PaymentFailed  = "PaymentFailed"
	OrderCancelled = "OrderCancelled"
)

// Item is one position of an order.
type Item struct {
	SKU      string `json:"sku"`
	Quantity int    `json:"quantity"`
}

// Created is the payload of OrderCreated: what the others need, and no more.
type Created struct {
	EventID    string `json:"eventId"`
	EventType  string `json:"eventType"`
	OrderNo    string `json:"orderNo"`
	UserID     int64  `json:"userId"`
	Phone      Secret `json:"phone,omitempty"`
	Amount     Amount `json:"amount"`
	Currency   string `json:"currency"`
	Items      []Item `json:"items"`
	Version    int    `json:"version"`    // 1
	OccurredAt string `json:"occurredAt"` // RFC 3339, UTC
}

// Changed is the payload of the other types. What an order reserved or earned each service remembers by itself.
type Changed struct {
	EventID    string `json:"eventId"`
	EventType  string `json:"eventType"`
	OrderNo    string `json:"orderNo"`
	UserID     int64  `json:"userId"`
	Version    int    `json:"version"` // counts the changes of the order, without gaps
	OccurredAt string `json:"occurredAt"`
}
