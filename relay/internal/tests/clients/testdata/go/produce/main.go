// Command produce sends each key of a file, given in hex, to each topic with sarama's default partitioner.
// Its arguments are BROKERS FILE TOPIC...
package main

import (
	"encoding/hex"
	"log"
	"os"
	"strings"

	"github.com/IBM/sarama"
)

func main() {
	if err := produce(os.Args[1], os.Args[2], os.Args[3:]); err != nil {
		log.Fatal(err)
	}
}

func produce(brokers, file string, topics []string) error {
	text, err := os.ReadFile(file)
	if err != nil {
		return err
	}
	var messages []*sarama.ProducerMessage
	for _, line := range strings.Fields(string(text)) {
		key, err := hex.DecodeString(line)
		if err != nil {
			return err
		}
		for _, topic := range topics {
			messages = append(messages, &sarama.ProducerMessage{Topic: topic, Key: sarama.ByteEncoder(key), Value: sarama.StringEncoder("{}")})
		}
	}
	producer, err := sarama.NewSyncProducer(strings.Split(brokers, ","), nil)
	if err != nil {
		return err
	}
	defer producer.Close()
	return producer.SendMessages(messages)
}
