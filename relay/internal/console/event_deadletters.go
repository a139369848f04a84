package console

import (
	"context"
	"fmt"
	"time"
	"unicode/utf8"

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
