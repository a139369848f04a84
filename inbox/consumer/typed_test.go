package consumer

import (
	"context"
	"database/sql"
	"net/netip"
	"strings"
	"testing"
	"time"

	"github.com/postrider/postrider/outbox"
)

type shipment struct {
	PlacedAt time.Time `json:"placedAt"`
	Lines    []struct {
		Due *time.Time
	} `json:"lines"`
	Hosts map[string]netip.Addr `json:"hosts"`
}

func TestDecode_NamesTheFieldButNotItsValue(t *testing.T) {
	t.Parallel()
	for payload, want := range map[string]string{
		`{"placedAt":"2026-03-01T10:00:00.123456"}`:                  `field "placedAt": expected an RFC 3339 time with a zone`,
		`{"lines":[{"due":null},{"due":"2026"}]}`:                    `field "lines.Due": expected an RFC 3339`,
		`{"hosts":{"2026":"2026"}}`:                                  `field "hosts": cannot decode the value into netip.Addr`,
		`{"schema":{"type":"struct"},"payload":{"placedAt":"2026"}}`: `field "placedAt"`,
	} {
		_, err := Decode[shipment](Event{Payload: []byte(payload)})
		if err == nil || !strings.Contains(err.Error(), want) || strings.Contains(err.Error(), "2026") || !IsPermanent(err) {
			t.Errorf("%s: got %v, want %s", payload, err, want)
		}
	}
}

func FuzzDecode_NamesNoValue(f *testing.F) {
	f.Add(`{"lines":[{"due":"SECRET"}],"hosts":{"SECRET":"SECRET"}}`)
	f.Fuzz(func(t *testing.T, payload string) {
		if _, err := Decode[shipment](Event{Payload: []byte(payload)}); err != nil && strings.Contains(err.Error(), "SECRET") {
			t.Error(err)
		}
	})
}

type (
	hiddenFields struct{ no string }
	namedByValue struct{ Kind string }
	nilInZero    struct{ Order *namedByValue }
)

func (h hiddenFields) OutboxEvent() outbox.Event { return outbox.Event{Type: "T", AggregateID: h.no} }
func (n namedByValue) OutboxEvent() outbox.Event { return outbox.Event{Type: n.Kind} }
func (n nilInZero) OutboxEvent() outbox.Event {
	return outbox.Event{Type: "T", AggregateID: n.Order.Kind}
}

func ignore[T any](context.Context, *sql.Tx, Event, T) error { return nil }

func TestHandle_MistakenTypeFailsAtStart(t *testing.T) {
	t.Parallel()
	for want, r := range map[string]Registration{
		"capitalize field no":                               Handle(ignore[hiddenFields]),
		"zero value of consumer.namedByValue":               Handle(ignore[namedByValue]),
		"panicked on the zero value of *consumer.nilInZero": Handle(ignore[*nilInZero]),
		"zero value of outbox.Typed":                        Handle(ignore[outbox.Typed]),
	} {
		if err := New(Options{Handler: Types(r)}).Run(t.Context()); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %s", err, want)
		}
	}
}

func TestDefaultRetry_LastsAboutFourteenMinutes(t *testing.T) {
	t.Parallel()
	r := Options{}.withDefaults().Retry
	var total time.Duration
	for n := 1; n < r.Attempts; n++ {
		total += r.backoff().Delay(n)
	}
	if total < 12*time.Minute || total > 16*time.Minute {
		t.Errorf("the attempts take %s", total)
	}
}
