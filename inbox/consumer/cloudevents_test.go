package consumer

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/postrider/postrider/inbox"
	"github.com/postrider/postrider/internal/backlog"
)

func TestUnwrapLeavesIdentifiableEnvelopesOfOtherProducers(t *testing.T) {
	const envelope = `{"specversion":"1.0","id":"e1","source":"/s","type":"T","data":{"n": 1}}`
	for name, c := range map[string]struct {
		ids         inbox.IDSource
		header      string
		value, want string // want is empty for an error
	}{
		"wrapped by the relay": {inbox.IDSource{Missing: inbox.PassMissingID}, "postrider_wrapped", envelope, `{"n": 1}`},
		"no id header":         {inbox.IDSource{}, "other", envelope, `{"n": 1}`},
		"id header":            {inbox.IDSource{}, "ce_id", envelope, envelope},
		"id path":              {inbox.IDSource{Path: "id"}, "other", envelope, envelope},
		"truncated":            {inbox.IDSource{}, "postrider_wrapped", envelope[:30], ""},
	} {
		record := &kgo.Record{Value: []byte(c.value), Headers: []kgo.RecordHeader{
			{Key: "content-type", Value: []byte("Application/CloudEvents+JSON; charset=UTF-8")}, {Key: c.header, Value: []byte("e1")}}}
		d := (&Options{ID: c.ids}).read(nil, backlog.NewDelivery(record))
		if (d.invalid != nil) != (c.want == "") || d.invalid == nil && (d.event.ID != "e1" || string(d.event.Payload) != c.want) {
			t.Errorf("%s: got id %q, payload %s, error %v", name, d.event.ID, d.event.Payload, d.invalid)
		}
	}
}
