package consumer

import (
	"cmp"
	"database/sql"
	"encoding/json"
	"errors"
	"math/big"
	"net/netip"
	"reflect"
	"strings"
	"testing"
	"time"

	"github.com/postrider/postrider/internal/backlog/failure"
	"github.com/postrider/postrider/internal/base/eventtype"
)

// These are event types as services write them.
type (
	Base struct {
		ID string    `json:"id"`
		At time.Time `json:"at"`
	}
	baseEvent struct {
		Base
		Cents int64 `json:"cents"`
	}
	pointerBaseEvent struct {
		*Base
		Cents int64 `json:"cents,string"`
	}
	hiddenBase        struct{ ID string }
	hiddenPointerBase struct {
		*hiddenBase
		No string
	}

	NormalID        struct{ ID string }
	promotedDecoder struct {
		NormalID
		Customer string
	}
	promotedByPointer struct {
		*NormalID
		Customer string
	}
	promotedTwice     struct{ promotedDecoder }
	onlyPromoted      struct{ NormalID }
	ownDecoder        promotedDecoder
	generic[T any]    struct{ Data T }
	ownGeneric[T any] struct {
		NormalID
		Data T
	}
	promotedGeneric[T any] struct {
		NormalID
		Data T
	}

	amount        struct{ cents int64 } // a value object that reads and writes itself, as a decimal does
	writtenAmount struct{ cents int64 } // It only writes itself.
	status        int
	masked        struct{ Number string }
	generated     struct{ Number string }
	reordered     struct{ Number, Bank string }
	defaulted     struct{ Currency string }

	method interface{ isMethod() }
	card   struct{ Last4 string }
	sealed struct{ Method method }
	tagged struct{ Method method }

	optionals struct {
		Count   int `json:",omitempty"`
		Limit   *int
		Tip     amount `json:",omitzero"`
		Gift    bool
		Tags    []string
		Note    string
		Details struct{ Coupon string }
	}
)

func (n *NormalID) UnmarshalJSON(text []byte) error {
	var plain struct{ ID string }
	err := json.Unmarshal(text, &plain)
	n.ID = strings.ToLower(plain.ID)
	return err
}

func (o *ownDecoder) UnmarshalJSON(text []byte) error {
	return cmp.Or(o.NormalID.UnmarshalJSON(text), json.Unmarshal(text, &struct{ Customer *string }{&o.Customer}))
}

func (o *ownGeneric[T]) UnmarshalJSON(text []byte) error {
	return cmp.Or(o.NormalID.UnmarshalJSON(text), json.Unmarshal(text, &struct{ Data *T }{&o.Data}))
}

func (a amount) MarshalJSON() ([]byte, error)        { return json.Marshal(a.cents) }
func (a *amount) UnmarshalJSON(text []byte) error    { return json.Unmarshal(text, &a.cents) }
func (a writtenAmount) MarshalJSON() ([]byte, error) { return json.Marshal(a.cents) }
func (s status) MarshalText() ([]byte, error)        { return []byte(strings.Repeat("s", int(s))), nil }
func (s *status) UnmarshalText(text []byte) error    { *s = status(len(text)); return nil }
func (*masked) MarshalJSON() ([]byte, error)         { return []byte(`{"Number":"***"}`), nil }
func (g *generated) MarshalJSON() ([]byte, error)    { return json.Marshal(*g) }
func (card) isMethod()                               {}

func (r *reordered) MarshalJSON() ([]byte, error) {
	return json.Marshal(map[string]string{"Number": r.Number, "Bank": r.Bank})
}

func (d *defaulted) UnmarshalJSON(text []byte) error {
	type plain defaulted
	d.Currency = "EUR"
	return json.Unmarshal(text, (*plain)(d))
}

func (g *tagged) UnmarshalJSON(text []byte) error {
	var wire struct{ Method card }
	err := json.Unmarshal(text, &wire)
	g.Method = wire.Method
	return err
}

func comesBack[T any](t *testing.T, written T) {
	t.Helper()
	text, err := eventtype.Marshal(written)
	if err = cmp.Or(err, On("T", ignore[T]).err); err != nil {
		t.Errorf("%T: %v", written, err)
	}
	for _, value := range []string{string(text), inEnvelope(string(text)), withSchema(string(text))} {
		if got, err := Decode[T](Event{Payload: []byte(value)}); err != nil || !reflect.DeepEqual(got, written) {
			t.Errorf("%T: %s came back as %+v, %v", written, value, got, err)
		}
	}
}

func isRefusedAtStart[T any](t *testing.T, cause string) {
	t.Helper()
	if err := New(Options{Handler: Types(On("T", ignore[T]))}).Run(t.Context()); err == nil || !strings.Contains(err.Error(), cause) {
		t.Errorf("%s: got %v, want %s", reflect.TypeFor[T](), err, cause)
	}
	if _, err := Decode[T](Event{Payload: []byte("{}")}); !errors.As(err, new(*failure.SetupError)) {
		t.Errorf("%s: Decode returned %v", reflect.TypeFor[T](), err)
	}
}

func TestEventTypes_ComeBackEqual(t *testing.T) {
	t.Parallel()
	base, id := Base{"e1", time.Date(1965, 3, 1, 9, 30, 0, 7, time.UTC)}, NormalID{"e1"}
	comesBack(t, baseEvent{base, 0})
	comesBack(t, &pointerBaseEvent{&base, 1<<63 - 1})
	comesBack(t, pointerBaseEvent{Cents: 1})
	comesBack(t, struct{ hiddenBase }{hiddenBase{"e1"}})
	comesBack(t, onlyPromoted{id})
	comesBack(t, ownDecoder{id, "ada"})
	comesBack(t, ownGeneric[[]int]{id, []int{1}})
	comesBack(t, generic[generic[[]baseEvent]]{generic[[]baseEvent]{[]baseEvent{{base, 7}}}})
	comesBack(t, generic[amount]{amount{1999}})
	comesBack(t, generic[*big.Int]{big.NewInt(7)})
	comesBack(t, generic[status]{2})
	comesBack(t, generic[time.Duration]{5 * time.Second})
	comesBack(t, generic[netip.Addr]{netip.MustParseAddr("192.0.2.1")})
	comesBack(t, generic[[]*int]{[]*int{nil}})
	comesBack(t, generic[json.Number]{"1876543210987654321"})
	comesBack(t, generic[map[string]any]{map[string]any{"n": 1e20, "f": 1.2345678901234568e18, "id": "1876543210987654321", "l": []any{-1.5, nil}}})
	comesBack(t, defaulted{"USD"})
	comesBack(t, tagged{card{"4242"}})
	comesBack(t, optionals{})
}

func TestEventTypes_ThatCannotReadWhatTheyWriteAreRefusedAtStart(t *testing.T) {
	t.Parallel()
	type other struct{ ID string }
	isRefusedAtStart[promotedDecoder](t, "embedded consumer.NormalID, without Customer")
	isRefusedAtStart[*promotedByPointer](t, "without Customer")
	isRefusedAtStart[promotedTwice](t, "without Customer")
	isRefusedAtStart[promotedGeneric[int]](t, "without Data")
	isRefusedAtStart[generic[[]promotedDecoder]](t, "field Data: consumer.promotedDecoder would be read")
	isRefusedAtStart[struct {
		time.Time
		No string
	}](t, "without No")
	isRefusedAtStart[hiddenPointerBase](t, "embeds a pointer to the unexported consumer.hiddenBase")
	isRefusedAtStart[generic[writtenAmount]](t, "field Data: consumer.writtenAmount has no exported fields")
	isRefusedAtStart[sealed](t, "field Method: consumer.method is an interface")
	isRefusedAtStart[struct {
		hiddenBase
		other
	}](t, "two fields named ID")
}

func TestEventTypes_ThatWouldSkipTheirOwnMethodAreNotWritten(t *testing.T) {
	t.Parallel()
	type Masked = masked
	number := masked{"4242"}
	for _, value := range []any{number, generic[masked]{number}, map[string]masked{"a": number}, struct{ Masked }{number}} {
		if text, err := eventtype.Marshal(value); err == nil || !strings.Contains(err.Error(), "make it a pointer") {
			t.Errorf("%T was written as %s, %v", value, text, err)
		}
	}
	for _, value := range []any{&number, &generic[masked]{number}, []masked{number}} {
		if text, err := eventtype.Marshal(value); err != nil || !strings.Contains(string(text), "***") {
			t.Errorf("%T was written as %s, %v", value, text, err)
		}
	}
	comesBack(t, generated{"4242"})
	comesBack(t, reordered{"4242", "first"})
}

func TestDecode_MakesUpNoNumber(t *testing.T) {
	t.Parallel()
	for _, absent := range []string{`{}`, `{"data":null}`} {
		refuses[generic[int64]](t, `field "Data": it is absent or null`, absent)
		refuses[generic[float32]](t, "absent or null", absent)
		refuses[generic[status]](t, "absent or null", absent)
		refuses[generic[amount]](t, "absent or null", absent)
		refuses[generic[big.Int]](t, "absent or null", absent)
		refuses[generic[baseEvent]](t, "absent or null", absent)
		decodes(t, generic[*baseEvent]{}, absent)
		refuses[generic[json.Number]](t, "absent or null", absent)
		decodes(t, generic[Base]{}, absent)
		decodes(t, generic[sql.NullInt64]{}, absent)
	}
	refuses[generic[[]int]](t, "an item is null", `{"data":[1,null]}`)
	refuses[map[string]amount](t, "an item is null", `{"TEA":null}`)
	decodes(t, optionals{Note: "n"}, `{"note":"n"}`, `{"note":"n","count":null,"limit":null,"tip":null,"gift":null,"details":{"channel":"web"}}`)

	refuses[map[string]any](t, "too large", `{"TEA":1876543210987654321}`, `{"TEA":[{"id":-9007199254740993}]}`)
	refuses[generic[any]](t, `field "Data"`, `{"data":1876543210987654321}`)
	decodes(t, generic[any]{float64(1 << 60)}, `{"data":1152921504606846976,"unread":1876543210987654321}`)
}
