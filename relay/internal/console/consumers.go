package console

import (
	"context"
	"errors"
	"net/http"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/postrider/postrider/relay"
	"github.com/postrider/postrider/relay/deadletters"
	"github.com/postrider/postrider/relay/internal/ops"
	"github.com/postrider/postrider/relay/internal/ops/waits"
)

func init() {
	register(
		route{"GET", "/consumers", Viewer, asPage("consumers", (*Server).listConsumers)},
		route{"GET", "/api/v1/consumers", Viewer, asJSON((*Server).listConsumers)},
	)
}

// discoveryTimeout leaves time to read the groups that were found when one broker does not answer.
const discoveryTimeout = 6 * time.Second

type consumerList struct {
	Groups []consumerSummary `json:"groups"`
	Error  *errorView        `json:"kafka_error,omitempty"` // why groups may be missing
}

type consumerSummary struct {
	Group   string          `json:"group"`
	Topics  []string        `json:"topics"`
	Open    *relay.Count    `json:"open"`
	Oldest  *ops.DeadLetter `json:"oldest"`
	Waiting []waits.Wait    `json:"waiting,omitempty"`
	NoTopic bool            `json:"topic_missing"`
	Ignored int             `json:"ignored_records,omitempty"`
	Error   *errorView      `json:"kafka_error,omitempty"`
}

func (s *Server) listConsumers(r *http.Request) (*consumerList, error) {
	groups, err := s.consumerGroups(r.Context())
	list := &consumerList{Groups: make([]consumerSummary, len(groups))}
	if err != nil {
		if len(groups) == 0 {
			return nil, kafkaDown(err)
		}
		list.Error = s.describeError(r, kafkaDown(err))
	}
	var wg sync.WaitGroup
	for i, g := range groups {
		wg.Go(func() { list.Groups[i] = s.summarizeConsumer(r, g) })
	}
	found := s.findWaits(r.Context(), groups...)
	wg.Wait()
	for _, w := range waits.Condense(found.Waits) {
		g := &list.Groups[slices.IndexFunc(list.Groups, func(g consumerSummary) bool { return g.Group == w.Group })]
		if len(g.Waiting) < deadLetterSample {
			g.Waiting = append(g.Waiting, w)
		}
	}
	return list, nil
}

func (s *Server) summarizeConsumer(r *http.Request, g ops.GroupDeadLetters) consumerSummary {
	c := consumerSummary{Group: g.Name, Topics: g.Topics}
	page, err := g.List(r.Context(), deadletters.Filter{}, "", 1)
	if err != nil {
		c.Error = s.describeError(r, deadLetterError(err))
		return c
	}
	c.Ignored = page.Ignored
	if c.NoTopic = page.NoTopic; !c.NoTopic { // otherwise the count is unknown: the topic may have another name
		c.Open = &page.Total
	}
	if len(page.Letters) > 0 {
		c.Oldest = &page.Letters[0]
	}
	return c
}

// findWaits returns a partial list instead of an error, because the rest of a page is useful without it.
func (s *Server) findWaits(ctx context.Context, of ...ops.GroupDeadLetters) (found waits.List) {
	var groups []ops.ConsumerGroup
	for _, g := range of {
		groups = append(groups, g.ConsumerGroup)
	}
	err := s.Config.Cluster.WithClient(ctx, func(client *kgo.Client) (err error) {
		found, err = s.Overview.Watcher().Find(ctx, client, groups)
		return err
	})
	found.Partial = err != nil
	return found
}

// consumerGroups is the console's only way to a dead-letter topic, so a request cannot name an arbitrary one.
// With an error, it returns the groups that it could read.
func (s *Server) consumerGroups(ctx context.Context) ([]ops.GroupDeadLetters, error) {
	s.syncPeers()
	topics := s.Overview.Topics(ctx)
	ctx, cancel := context.WithTimeout(ctx, ops.TimeLimit(discoveryTimeout))
	defer cancel()
	return ops.DeadLetterGroups(ctx, s.Config, topics)
}

func (s *Server) consumerGroup(ctx context.Context, name string) (*ops.GroupDeadLetters, error) {
	if name == "" {
		return nil, problem(http.StatusBadRequest, "deadletters.missing_parameter", "group")
	}
	named := func(g ops.GroupDeadLetters) bool { return g.Name == name }
	groups, err := s.consumerGroups(ctx)
	if err == nil && !slices.ContainsFunc(groups, named) && s.Overview.FindTopicsOf(ctx, name) {
		groups, err = s.consumerGroups(ctx)
	}
	if i := slices.IndexFunc(groups, named); i >= 0 {
		return &groups[i], nil
	}
	if err != nil {
		return nil, kafkaDown(err)
	}
	return nil, problem(http.StatusNotFound, "deadletters.unknown_group", clipText(200, name))
}

// deadLetterError keeps an error of the dead-letter topic from being attributed to the database.
func deadLetterError(err error) error {
	if setup := relay.AsSetup(err); setup != nil && setup.Kind != relay.SetupUnreachable {
		return err
	}
	if errors.Is(err, context.DeadlineExceeded) {
		return problem(http.StatusServiceUnavailable, "deadletters.timeout")
	}
	return kafkaDown(err)
}
