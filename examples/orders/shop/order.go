package shop

import (
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/postrider/postrider/examples/orders/event"
)

// The states of an order.
const (
	Created       = "CREATED"        // waits for its payment
	Paid          = "PAID"           // may still be cancelled
	PaymentFailed = "PAYMENT_FAILED" // the end
	Cancelled     = "CANCELLED"      // the end
)

// Limits of what a request may ask for, within those of the tables.
const (
	maxItems    = 100
	maxQuantity = 10_000
	maxText     = 64 // characters of a SKU
	maxKey      = 255
	maxPhone    = 32
)

// Request is what a buyer asks for.
type Request struct {
	UserID   int64        `json:"userId"`
	Amount   event.Amount `json:"amount"`
	Currency string       `json:"currency"`
	Items    []event.Item `json:"items"`
	Phone    string       `json:"phone,omitempty"` // optional, for the carrier
}

// Order is an order as it stands.
type Order struct {
	OrderNo  string       `json:"orderNo"`
	UserID   int64        `json:"userId"`
	Amount   event.Amount `json:"amount"`
	Currency string       `json:"currency"`
	Status   string       `json:"status"`
	Version  int          `json:"version"`
	Items    []event.Item `json:"items"`
}

// RequestError is a request that cannot be fulfilled, however often it is repeated.
type RequestError struct{ Problem string }

func (e *RequestError) Error() string { return e.Problem }

// The other refusals.
var (
	ErrNotFound  = errors.New("order not found")
	ErrKeyReused = errors.New("the Idempotency-Key was used for another request")
	ErrTooLate   = errors.New("cannot cancel an order whose payment has failed")
)

// check tells what is wrong, and puts the items into the form in which they are stored: each SKU once, in
// order, so that two orders lock the same articles in the same order.
func (r *Request) check() error {
	var problems []string
	wrong := func(is bool, format string, args ...any) {
		if is {
			problems = append(problems, fmt.Sprintf(format, args...))
		}
	}
	wrong(r.UserID <= 0, "userId must be positive")
	wrong(r.Amount <= 0, "amount must be more than 0, such as \"99.90\"")
	wrong(len(r.Currency) != 3 || strings.Trim(r.Currency, "ABCDEFGHIJKLMNOPQRSTUVWXYZ") != "", "currency must be three uppercase letters, such as EUR")
	wrong(len(r.Phone) > maxPhone || strings.Trim(r.Phone, "0123456789 +-()./") != "", "phone must be a number of at most %d characters, such as +1 555 0100", maxPhone)
	wrong(len(r.Items) == 0 || len(r.Items) > maxItems, "items must have 1 to %d entries", maxItems)
	for i, item := range r.Items {
		// MySQL takes "TEA" and "TEA " for one article, the others do not.
		spaced := strings.TrimSpace(item.SKU) != item.SKU
		wrong(item.SKU == "" || utf8.RuneCountInString(item.SKU) > maxText || strings.ContainsRune(item.SKU, 0) || spaced,
			"items[%d].sku must have 1 to %d characters and no leading or trailing spaces", i, maxText)
		wrong(item.Quantity <= 0 || item.Quantity > maxQuantity, "items[%d].quantity must be 1 to %d", i, maxQuantity)
	}
	if problems != nil {
		return &RequestError{strings.Join(problems, "; ")}
	}
	r.Items = merged(r.Items)
	return nil
}

func merged(items []event.Item) []event.Item {
	quantities := map[string]int{}
	for _, item := range items {
		quantities[item.SKU] += item.Quantity
	}
	all := make([]event.Item, 0, len(quantities))
	for sku, quantity := range quantities {
		all = append(all, event.Item{SKU: sku, Quantity: quantity})
	}
	slices.SortFunc(all, func(a, b event.Item) int { return strings.Compare(a.SKU, b.SKU) })
	return all
}

// hash tells requests apart by what they ask for, however they are written.
func (r *Request) hash() string {
	public := *r
	public.Phone = ""               // an unkeyed hash would reveal it to anyone who tries every number
	text, _ := json.Marshal(public) // of numbers and text
	sum := sha256.Sum256(text)
	return hex.EncodeToString(sum[:])
}
