package consumer

import (
	"cmp"
	"encoding/json"
	"os"
	"reflect"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/postrider/postrider/internal/backlog"
)

func decodeAs[T any](e Event) (any, error) { return Decode[T](e) }

// The root module has no cryptography, so package protect takes the cases with keys.
func TestDecode_FollowsTheSharedCases(t *testing.T) {
	t.Parallel()
	type order struct {
		SKU  string  `json:"sku"`
		Note *string `json:"note,omitempty"`
	}
	decoders := map[string]func(Event) (any, error){
		"order": decodeAs[order], "orders": decodeAs[[]order], "maybe": decodeAs[*order], "empty": decodeAs[struct{}], "map": decodeAs[map[string]any],
		"item": decodeAs[struct {
			ID string `json:"id"`
		}],
		"patch": decodeAs[struct {
			LastName *string `json:"lastName,omitempty"`
			Age      int     `json:"age,omitzero"`
		}],
		"renamed": decodeAs[struct {
			New string `json:"lastName,omitempty"`
			Old string `json:"last_name,omitempty"`
		}],
		"customer": decodeAs[struct {
			Name    string `json:"name"`
			Address struct {
				Street  string `json:"street"`
				ZipCode string `json:"zipCode,omitempty"`
			} `json:"address"`
		}],
		"account": decodeAs[struct {
			ID     int64  `json:"id"`
			Tenant string `json:"tenant,omitempty"`
		}],
		"payment": decodeAs[struct {
			No     string `json:"no"`
			Amount int64  `json:"amount"`
			Gift   bool   `json:"gift"`
			Total  struct {
				Cents int64 `json:"cents"`
			} `json:"total"`
		}],
		"timed": decodeAs[struct {
			At time.Time `json:"at"`
		}],
		"envelope": decodeAs[struct {
			EventID string `json:"eventId"`
			Payload order  `json:"payload"`
		}],
	}
	var file struct {
		Cases []struct {
			Name, Into, ID string
			Headers        map[string]string
			Value, Fails   *string
			Gets           any
			Keys           bool
			Columns        *bool
		}
	}
	text, err := os.ReadFile("../../sdk/payload-cases.json")
	if err = cmp.Or(err, json.Unmarshal(text, &file)); err != nil {
		t.Fatal(err)
	}
	o := Options{Group: "g", standardInbox: true}.withDefaults()
	for _, c := range file.Cases {
		record := &kgo.Record{}
		if c.Value != nil {
			record.Value = []byte(*c.Value)
		}
		if c.Headers == nil {
			c.Headers = map[string]string{"event_id": "e1", "event_type": "T"}
		}
		for name, value := range c.Headers {
			record.Headers = append(record.Headers, kgo.RecordHeader{Key: name, Value: []byte(value)})
		}
		o.PayloadColumns = c.Columns
		d := o.read(nil, backlog.NewDelivery(record))
		if d.event.ID != cmp.Or(c.ID, "e1") || d.event.Type != "T" {
			t.Errorf("%s: got the id %q and the type %q", c.Name, d.event.ID, d.event.Type)
		}
		body, err := decoders[c.Into](d.event)
		var got any
		text, _ := json.Marshal(body)
		switch err = cmp.Or(d.invalid, err, json.Unmarshal(text, &got)); {
		case c.Keys:
		case c.Fails == nil && (err != nil || !reflect.DeepEqual(got, c.Gets)):
			t.Errorf("%s: got %s, %v", c.Name, text, err)
		case c.Fails != nil && (classOf(err) != ClassUndecodable || !strings.Contains(err.Error(), *c.Fails) || strings.Contains(err.Error(), "hush")):
			t.Errorf("%s: got %s, %v; want an error with %q", c.Name, text, err, *c.Fails)
		}
	}
}

type shipping struct{ city string }

func (s *shipping) UnmarshalJSON(text []byte) error {
	var wire struct{ Address struct{ City string } }
	err := json.Unmarshal(text, &wire)
	s.city = wire.Address.City
	return err
}

// secret is empty while it is encrypted.
type secret string

func (s *secret) UnmarshalJSON(text []byte) error {
	if text[0] == '{' {
		return nil
	}
	return json.Unmarshal(text, (*string)(s))
}

func TestDecode_ChecksOnlyWhatTheTypeLeavesToEncodingJSON(t *testing.T) {
	t.Parallel()
	const encrypted = `{"$encrypted":"AQ=="}`
	type node struct {
		Name string
		Next *node
	}
	type cents struct{ n int }
	decodes(t, checkedOrder{"default", `{"s_ku":"TEA"}`}, `{"s_ku":"TEA"}`)
	decodes(t, struct{ Card json.RawMessage }{json.RawMessage(encrypted)}, `{"card":`+encrypted+`}`)
	decodes(t, struct{ *Base }{}, `{"color":"red"}`)
	decodes(t, struct{ Total cents }{cents{n: 0}}, `{"total":{}}`)
	refuses[struct{ Total cents }](t, "none of the fields", `{"total":{"n":1}}`)
	decodes(t, shipping{"Oslo"}, `{"address":{"city":"Oslo"},"card":`+encrypted+`}`)
	decodes(t, struct{ Phone secret }{}, `{"phone":`+encrypted+`}`)
	refuses[shipping](t, "encrypted", `{"address":`+encrypted+`}`)
	refuses[node](t, `"Next.Next.Name"`, `{"next":{"next":{"na_me":"TEA"}}}`)
	refuses[map[string]order](t, "none of the fields", `{"TEA":{"a":1}}`)
	refuses[struct{ Card any }](t, "encrypted", `{"card":`+encrypted+`}`)
	refuses[struct{ Card map[string]string }](t, "encrypted", `{"card":`+encrypted+`}`)
}

func TestRead_KeepsTheBareIDWhereTheSourceWasNotAskedFor(t *testing.T) {
	t.Parallel()
	record := &kgo.Record{Headers: []kgo.RecordHeader{{Key: "ce_id", Value: []byte("1")}, {Key: "ce_source", Value: []byte("urn:a")}}}
	named := Options{standardInbox: true}
	named.ID.Headers = []string{"ce_id"}
	for _, o := range []Options{named, {}} {
		if d := o.read(nil, backlog.NewDelivery(record)); d.event.ID != "1" {
			t.Errorf("got %q", d.event.ID)
		}
	}
}
