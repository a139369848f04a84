package outbox_test

import (
	"encoding/json"
	"errors"
	"math/big"
	"math/rand/v2"
	"net/netip"
	"reflect"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/postrider/postrider/outbox"
)

type (
	holder[T any] struct{ Total T }
	money         struct{ cents int64 }
	stamp         struct{ at int }
	guarded       struct{ mu sync.Mutex }
	aggregate     struct{ pending []string }
	unloaded      struct{ rows []int }
	left          struct{ ID int }
	right         struct{ ID int }

	timed struct {
		time.Time
		No string
	}
	stamped struct {
		stamp
		No string
	}
	ownMethod struct {
		time.Time
		No string
	}
)

func (holder[T]) OutboxEvent() outbox.Event { return outbox.Event{Type: "T"} }
func (timed) OutboxEvent() outbox.Event     { return outbox.Event{Type: "T"} }

func (s stamp) MarshalJSON() ([]byte, error)     { return json.Marshal(s.at) }
func (o ownMethod) MarshalJSON() ([]byte, error) { return json.Marshal([]any{o.Time, o.No}) }

func hold[T any](total T) holder[T] { return holder[T]{total} }

func TestEncode_NamesTheFieldThatWouldBeLost(t *testing.T) {
	t.Parallel()
	type twoIDs struct {
		left
		right
	}
	type paid struct {
		aggregate
		No string
	}
	type twoMethods struct {
		time.Time
		netip.Addr
		stamp
	}
	for i, c := range []struct {
		body outbox.Typed
		want string
	}{
		{hold(money{1}), "field Total: outbox_test.money has no exported fields"},
		{hold([]map[string]*money{{"hush": {1}}}), "field Total: outbox_test.money"},
		{hold(hold[any](money{})), "field Total.Total: outbox_test.money"},
		{hold(errors.New("hush")), "field Total: errors.errorString"},
		{hold(*big.NewInt(7)), "make it a pointer"},
		{timed{time.Now(), "1"}, "only its embedded time.Time, without No"},
		{hold(&stamped{stamp{1}, "1"}), "field Total: outbox_test.stamped would be written as only"},
		{hold(paid{aggregate{[]string{"hush"}}, "1"}), "embeds outbox_test.aggregate, none of whose fields would be written"},
		{hold(struct{ paid }{}), "embeds outbox_test.aggregate"},
		{hold(struct {
			*unloaded
			No string
		}{&unloaded{[]int{1}}, "1"}), "embeds *outbox_test.unloaded"},
		{hold(twoIDs{}), "two fields named ID"},
		{hold(twoMethods{stamp: stamp{1}}), "which would not be written"},
		{hold("hush\xe8\x8c"), "field Total: string is not UTF-8"},
		{hold(map[string]int{"hush\xff": 1}), "is not UTF-8"},
	} {
		if _, err := outbox.Encode(c.body); err == nil || !strings.Contains(err.Error(), c.want) || strings.Contains(err.Error(), "hush") {
			t.Errorf("%d: got %v, want %s", i, err, c.want)
		}
	}
}

func TestEncode_LeavesAloneWhatLosesNothingOrIsHiddenOnPurpose(t *testing.T) {
	t.Parallel()
	type hiding struct {
		aggregate `json:"-"`
		*guarded
		*unloaded
		left
		ID       string
		Password money `json:"-"`
		Zero     money `json:",omitzero"`
		cache    int
	}
	type day struct{ time.Time }
	epoch, lock := time.Unix(0, 0).UTC(), &guarded{}
	lock.mu.Lock()
	defer lock.mu.Unlock()
	for want, body := range map[string]outbox.Typed{
		`{"ID":"1"}`:                   hold(hiding{aggregate: aggregate{[]string{"x"}}, guarded: lock, unloaded: nil, ID: "1", cache: 1}),
		`[{},{},{},{}]`:                hold([]any{struct{}{}, lock, &sync.RWMutex{}, map[string]money{}}),
		`null`:                         hold[*money](nil),
		`7`:                            &holder[big.Int]{*big.NewInt(7)},
		`"1970-01-01T00:00:00Z"`:       hold(day{epoch}),
		`["1970-01-01T00:00:00Z","1"]`: hold(ownMethod{epoch, "1"}),
		`["/w==","�"]`:                 hold([]any{[]byte{0xff}, "\ufffd"}),
	} {
		if e, err := outbox.Encode(body); err != nil || string(e.Payload) != `{"Total":`+want+`}` {
			t.Errorf("got %s, %v, want %s", e.Payload, err, want)
		}
	}
}

// randomValue builds a value of a new type from parts, some of which encoding/json cannot keep.
func randomValue(r *rand.Rand, depth int) reflect.Value {
	leaves := []any{r.Int64(), r.NormFloat64(), "茶 é😀\x00<", "é"[:r.IntN(3)], []byte{0, 0xff}, struct{}{}, (*money)(nil),
		time.Unix(r.Int64N(1<<32), 7).UTC(), big.NewInt(1 + r.Int64N(99)), *big.NewInt(1), money{1}, timed{No: "1"}}
	if depth == 0 {
		return reflect.ValueOf(leaves[r.IntN(len(leaves))])
	}
	inner := randomValue(r, depth-1)
	var v reflect.Value
	switch r.IntN(3) {
	case 0:
		v = reflect.Append(reflect.Zero(reflect.SliceOf(inner.Type())), inner)
	case 1:
		v = reflect.MakeMap(reflect.MapOf(reflect.TypeFor[string](), inner.Type()))
		v.SetMapIndex(reflect.ValueOf("k"), inner)
	default:
		other := randomValue(r, r.IntN(depth))
		v = reflect.New(reflect.StructOf([]reflect.StructField{{Name: "A", Type: inner.Type()}, {Name: "B", Type: other.Type()}})).Elem()
		v.Field(0).Set(inner)
		v.Field(1).Set(other)
	}
	return v
}

func TestEncode_RefusesExactlyTheValuesThatWouldNotComeBack(t *testing.T) {
	t.Parallel()
	r, refused := rand.New(rand.NewPCG(1, 2)), 0
	for range 2000 {
		value := randomValue(r, r.IntN(4))
		text, _ := json.Marshal(value.Interface())
		back := reflect.New(value.Type())
		comesBack := json.Unmarshal(text, back.Interface()) == nil && reflect.DeepEqual(back.Elem().Interface(), value.Interface())
		e, err := outbox.Encode(hold(value.Interface()))
		if err != nil {
			refused++
		}
		if comesBack != (err == nil) || err == nil && string(e.Payload) != `{"Total":`+string(text)+`}` {
			t.Fatalf("%#v is written as %s: %v", value, text, err)
		}
	}
	if refused < 200 || refused > 1800 {
		t.Errorf("%d values were refused", refused)
	}
}
