package forget

import (
	"context"
	"errors"
	"fmt"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/postrider/postrider/internal/base/diagnosis"
	"github.com/postrider/postrider/relay/internal/kafka/topicread"
	"github.com/postrider/postrider/relay/internal/ops/positions"
)

var errRecord = errors.New("there is a record")

// requireWholePeriod fails if Kafka may have deleted records of the period, whose effects an operator has undone.
//
// A quiet partition also has no earlier record. It passes if the period begins within another partition's log, and every
// inbox row of the period has its record.
func (j *Job) requireWholePeriod(ctx context.Context) error {
	var doubtful *positions.Span
	reached := false
	for _, span := range j.Spans {
		reader, err := topicread.New(ctx, j.Client, span.Topic)
		if err == nil {
			err = reader.Read(ctx, span.Partition, topicread.Extent{From: span.LogStart, To: span.From}, func(*kgo.Record) error { return errRecord })
		}
		switch {
		case errors.Is(err, errRecord):
			reached = true
		case err != nil:
			return err
		case span.LogStart > 0:
			doubtful = &span
		}
	}
	rows, err := j.Inbox.CountSince(ctx, j.Since)
	if j.Earlier = max(rows-j.recent, 0); err != nil || doubtful == nil || reached && j.Earlier == 0 {
		return err
	}
	return diagnosis.Conflict.New("--to",
		fmt.Sprintf("Kafka may have deleted records from that time on: partition %d of %s starts later", doubtful.Partition, doubtful.Topic)).
		Say("pass a later time\nor pass --to oldest, to handle again all that Kafka still has\nor rebuild the group; see docs/operate/recipes.md#rebuilding-a-projection")
}
