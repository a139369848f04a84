package blocked

import (
	"context"
	"fmt"
	"strings"
	"sync"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/postrider/postrider/relay/internal/ops/deadletters"
)

// parkedTest reports whether a record of a retry or replay topic blocks its key. replayOf names its dead letter.
type parkedTest func(r *kgo.Record, replayOf string) (bool, error)

// closedLetters reads the replayed and discarded records once, if they are needed.
type closedLetters func() ([]deadletters.Letter, error)

// newParkedTest leaves out the records of other clients. A replay looks the same for every client, so its dead letter
// decides, or, if that is gone, whether the group's offsets announce a Go consumer.
func (g *Group) newParkedTest(closed closedLetters, announced bool) parkedTest {
	writers := sync.OnceValues(func() (map[string]bool, error) {
		letters, err := closed()
		fromGo := map[string]bool{}
		for i := range letters {
			l := &letters[i]
			fromGo[fmt.Sprintf("%s-%d-%d", g.DeadTopic, l.Position.Partition, l.Position.Offset)] = !l.Facts.OtherClient
		}
		return fromGo, err
	})
	return func(r *kgo.Record, replayOf string) (bool, error) {
		if g.Table != nil { // Its rows decide, and one without a record would look lost.
			return true, nil
		}
		if r.Topic != g.Name+".replay" {
			return deadletters.FromGoConsumer(r), nil
		}
		letters, err := writers()
		fromGo, found := letters[replayOf]
		return fromGo || !found && announced, err
	}
}

func (g *Group) letters(ctx context.Context, key string, states ...deadletters.State) (_ []deadletters.Letter, all int, err error) {
	topic, err := deadletters.New(g.Cluster, g.DeadTopic)
	if err != nil {
		return nil, 0, err
	}
	defer topic.Close()
	f := deadletters.Filter{Group: g.Name, States: states}
	if !strings.HasPrefix(key, "sha256:") {
		f.Key = key
	}
	return topic.List(ctx, f, maxEvents)
}
