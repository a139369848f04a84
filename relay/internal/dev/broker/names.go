package broker

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// topicNames finds topics that differ only by case. kfake names a directory after each, so on macOS they would share their records.
// The rule holds on every system, so that a project behaves the same for all its developers.
type topicNames struct {
	spellings map[string][]string // The key is in lower case. Some of the topics may have been deleted.
	reported  map[string]bool
	refused   func(topic, existing string)
}

func newTopicNames(refused func(topic, existing string)) topicNames {
	return topicNames{spellings: map[string][]string{}, reported: map[string]bool{}, refused: refused}
}

func (n topicNames) load(dir string) error {
	text, err := os.ReadFile(filepath.Join(dir, topicsFile))
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	} else if err != nil {
		return err
	}
	var stored struct{ Topics []struct{ Name string } }
	if err := json.Unmarshal(text, &stored); err != nil {
		return fmt.Errorf("%s: %w", topicsFile, err)
	}
	for _, t := range stored.Topics {
		n.add(t.Name)
	}
	return nil
}

func (n topicNames) add(topic string) {
	if key := strings.ToLower(topic); !slices.Contains(n.spellings[key], topic) {
		n.spellings[key] = append(n.spellings[key], topic)
	}
}

func (b *Broker) checkNames(req *kmsg.CreateTopicsRequest) {
	var admitted []string
	for _, t := range req.Topics {
		if b.admitName(kmsg.CreateTopics, t.Topic, admitted) {
			admitted = append(admitted, t.Topic)
		}
	}
}

// admitName reports whether a topic may be created, beside those that the request is about to create. If not, kfake answers
// as Kafka does for names that collide by '.' and '_'.
func (b *Broker) admitName(request kmsg.Key, topic string, pending []string) bool {
	for _, other := range b.names.spellings[strings.ToLower(topic)] {
		if other == topic || b.cluster.TopicInfo(topic) != nil || b.cluster.TopicInfo(other) == nil && !slices.Contains(pending, other) {
			continue
		}
		b.cluster.Fault(kfake.Fault{Keys: []kmsg.Key{request}, Topic: topic, Err: kerr.InvalidTopicException})
		if !b.names.reported[topic] {
			b.names.reported[topic] = true
			b.names.refused(topic, other)
		}
		return false
	}
	b.names.add(topic)
	return true
}
