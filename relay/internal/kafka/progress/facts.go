package progress

import (
	"encoding/hex"
	"encoding/json"
	"strings"

	"github.com/twmb/franz-go/pkg/kgo"
)

// Fact is something that an outbox remembers for good. All of it is in the key of a record in the first lane, so that
// compaction keeps it and no relay can change it. Exactly one of New, Partitions, Outbox and Path is set.
type Fact struct {
	// New says that the name was free when a release that keeps facts bound it.
	New bool `json:"new,omitempty"`

	Topic   string `json:"topic,omitempty"`
	TopicID string `json:"id,omitempty"` // It is empty on brokers without topic ids.
	// Partitions is a count that the topic's keys have been hashed over.
	Partitions int32 `json:"partitions,omitempty"`
	// Assumed says that an earlier release may have used that count, because the topic fits the outbox's template.
	Assumed bool `json:"assumed,omitempty"`
	// Outbox wrote to the topic when this one was about to publish its first events.
	Outbox string `json:"outbox,omitempty"`

	// Type and Path name a field that a rule has protected.
	Type string `json:"type,omitempty"`
	Path string `json:"path,omitempty"`
}

const factPrefix = "fact/"

// TopicFact names a topic, and says nothing of it yet.
func TopicFact(name string, id [16]byte) Fact {
	if id == [16]byte{} {
		return Fact{Topic: name}
	}
	return Fact{Topic: name, TopicID: hex.EncodeToString(id[:])}
}

// Key returns the key of the fact's record.
func (f Fact) Key() string {
	text, _ := json.Marshal(f) // Every field encodes.
	return factPrefix + string(text)
}

// ParseFact reports whether a record's key is a fact. Those of later releases keep only the parts that this one knows.
func ParseFact(key string) (f Fact, ok bool) {
	text, ok := strings.CutPrefix(key, factPrefix)
	return f, ok && json.Unmarshal([]byte(text), &f) == nil
}

// FactRecord returns the record with a fact's key.
func FactRecord(topic, key string) *kgo.Record {
	return &kgo.Record{Topic: topic, Partition: FirstLane, Key: []byte(key), Value: Encode(nil)}
}
