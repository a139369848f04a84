// Command read has its own module, so that the relay does not depend on these clients.
package main

import (
	"context"
	"fmt"
	"log"
	"os"
	"strings"

	"github.com/IBM/sarama"
	"github.com/segmentio/kafka-go"
	"github.com/twmb/franz-go/pkg/kgo"
)

var (
	brokers      = strings.Split(os.Args[2], ",")
	topic, group = os.Args[3], os.Args[4]
	committed    = os.Args[5] == "committed"
	ctx, finish  = context.WithCancel(context.Background())
)

func main() {
	clients := map[string]func() error{"franz-go": withFranz, "sarama": withSarama, "segmentio/kafka-go": withKafkaGo}
	if err := clients[os.Args[1]](); ctx.Err() == nil {
		log.Fatal(err)
	}
}

func report[H any](headers []H, split func(H) (string, []byte)) {
	if len(headers) == 0 {
		fmt.Println("-")
	}
	for _, h := range headers {
		if name, value := split(h); name == "event_id" {
			fmt.Println(string(value))
			if string(value) == "end" {
				finish()
			}
		}
	}
}

func withFranz() error {
	options := []kgo.Opt{kgo.SeedBrokers(brokers...), kgo.ConsumerGroup(group), kgo.ConsumeTopics(topic)}
	if committed {
		options = append(options, kgo.FetchIsolationLevel(kgo.ReadCommitted()))
	}
	client, err := kgo.NewClient(options...)
	if err != nil {
		return err
	}
	defer client.Close()
	for err == nil {
		fetches := client.PollFetches(ctx)
		for _, r := range fetches.Records() {
			report(r.Headers, func(h kgo.RecordHeader) (string, []byte) { return h.Key, h.Value })
		}
		err = fetches.Err()
	}
	return err
}

func withKafkaGo() error {
	config := kafka.ReaderConfig{Brokers: brokers, GroupID: group, Topic: topic}
	if committed {
		config.IsolationLevel = kafka.ReadCommitted
	}
	reader := kafka.NewReader(config)
	defer reader.Close()
	for ctx.Err() == nil {
		m, err := reader.ReadMessage(ctx)
		if err != nil {
			return err
		}
		report(m.Headers, func(h kafka.Header) (string, []byte) { return h.Key, h.Value })
	}
	return nil
}

func withSarama() error {
	config := sarama.NewConfig()
	config.Consumer.Offsets.Initial = sarama.OffsetOldest
	if committed {
		config.Consumer.IsolationLevel = sarama.ReadCommitted
	}
	member, err := sarama.NewConsumerGroup(brokers, group, config)
	if err != nil {
		return err
	}
	defer member.Close()
	return member.Consume(ctx, []string{topic}, handler{})
}

type handler struct{}

func (handler) Setup(sarama.ConsumerGroupSession) error   { return nil }
func (handler) Cleanup(sarama.ConsumerGroupSession) error { return nil }

func (handler) ConsumeClaim(_ sarama.ConsumerGroupSession, claim sarama.ConsumerGroupClaim) error {
	for m := range claim.Messages() {
		report(m.Headers, func(h *sarama.RecordHeader) (string, []byte) { return string(h.Key), h.Value })
	}
	return nil
}
