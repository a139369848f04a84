package backlog

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"
)

// A record that waits must not keep the answer in which it came.
func TestItem_LeavesTheFetchItCameIn(t *testing.T) {
	t.Parallel()
	fetch := []byte("keyvaluehead")
	it := NewDelivery(&kgo.Record{
		Key: fetch[:3], Value: fetch[3:8], Offset: 7, Topic: "orders",
		Headers: []kgo.RecordHeader{{Key: "a", Value: fetch[8:]}, {Key: "b"}, {Key: "c", Value: []byte{}}},
	})
	for i := range fetch {
		fetch[i] = 'x'
	}
	r := it.Record
	if string(r.Key) != "key" || string(r.Value) != "value" || string(r.Headers[0].Value) != "head" {
		t.Fatalf("the record changed with the fetch: %s %s %s", r.Key, r.Value, r.Headers[0].Value)
	}
	if r.Offset != 7 || r.Topic != "orders" || r.Headers[0].Key != "a" {
		t.Fatalf("lost on the way: %+v", r)
	}
	if r.Headers[1].Value != nil || r.Headers[2].Value == nil {
		t.Fatal("null and empty are told apart no longer")
	}
	if NewDelivery(&kgo.Record{Key: []byte{}}).Record.Value != nil {
		t.Fatal("a tombstone became an empty value")
	}
}
