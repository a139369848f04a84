package deadletters

import (
	"context"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/postrider/postrider/relay/internal/kafka/topicread"
)

// reader reads a dead-letter topic.
type reader struct {
	*topicread.Reader
	ignored int // The number of records that were neither dead letters nor audit records.
}

type extent = topicread.Extent

func newReader(ctx context.Context, c *kgo.Client, topic string) (*reader, error) {
	r, err := topicread.New(ctx, c, topic)
	return &reader{Reader: r}, err
}
