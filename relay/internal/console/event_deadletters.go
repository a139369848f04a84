package console

import (
	"context"
	"fmt"
	"time"
	"unicode/utf8"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/postrider/postrider/relay/internal/ops"
	"github.com/postrider/postrider/relay/internal/ops/deadletters"
	"github.com/postrider/postrider/relay/internal/ops/verify"
)

// letterRepair leads to the replay of an event's open dead letter.
type letterRepair struct{ Group, URL string }

// letterRepairs selects by key where it can, because the key stays blocked until its later events are replayed too.
func (s *Server) letterRepairs(groups []verify.Group) (links []letterRepair) {
	for _, g := range groups {
		if l := g.Letter; l != nil && l.State == deadletters.Open {
			by, value := "id", l.EventID
			if len(l.Key) > 0 && utf8.Valid(l.Key) {
				by, value = "key", string(l.Key)
			}
			links = append(links, letterRepair{g.Group, s.url("/actions/replay-letters", "group", g.Group, "origin", l.Topic, by, value)})
		}
	}
	return links
}

// groupRepairs says what the groups have made of an event's closed dead letters.
func (s *Server) groupRepairs(ctx context.Context, groups []verify.Group) map[string]*repairStatus {
	repairs := map[string]*repairStatus{}
	for _, traced := range groups {
		if l := traced.Letter; l != nil && l.State != deadletters.Open {
			if status, err := s.tracedRepair(ctx, traced.Group, l); err != nil {
				repairs[traced.Group] = &repairStatus{State: repairUnknown}
			} else if status != nil {
				repairs[traced.Group] = status
			}
		}
	}
	return repairs
}

func (s *Server) tracedRepair(ctx context.Context, group string, l *deadletters.Letter) (*repairStatus, error) {
	var g ops.ConsumerGroup
	known := s.Overview.Watcher().Groups
	err := s.Config.Cluster.WithClient(ctx, func(client *kgo.Client) error {
		g = known.Named(ctx, client, group)[0]
		return g.Err
	})
	if err != nil {
		return nil, err
	}
	g.Topics = []string{l.Topic}
	status := s.repairOf(ctx, g, l)
	if status != nil && status.State == repairRead && l.State == deadletters.Replayed { // It may have failed again since the trace.
		page, err := known.DeadLetters(g).List(ctx, deadletters.Filter{IDs: []string{l.EventID}}, "", 1)
		if err != nil || len(page.Letters) > 0 {
			return &repairStatus{State: repairUnapplied}, err
		}
	}
	return status, nil
}

// uselessReplays warns of the groups that have dead-lettered one of the sampled events. It gives up soon if Kafka is slow.
func (s *Server) uselessReplays(ctx context.Context, sample []planItem) (warnings []string) {
	ctx, cancel := context.WithTimeout(ctx, 3*time.Second)
	defer cancel()
	var ids []string
	for _, e := range sample {
		ids = append(ids, e.EventID)
	}
	groups, _ := s.consumerGroups(ctx, time.Now())
	for _, g := range groups {
		if page, _ := g.List(ctx, deadletters.Filter{IDs: ids}, "", 1); len(page.Letters) > 0 {
			format := "this replay will not help group %q, which has dead-lettered event %s and drops a new copy"
			if page.Letters[0].OtherClient {
				format = "group %q has dead-lettered event %s, and that record stays open even if it applies the new copy"
			}
			warnings = append(warnings, fmt.Sprintf(format, g.Name, plainText(page.Letters[0].EventID))+
				"; replay its dead letter from the event's page instead")
		}
	}
	return warnings
}
