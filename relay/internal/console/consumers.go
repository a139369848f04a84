package console

import (
	"cmp"
	"context"
	"errors"
	"net/http"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/postrider/postrider/internal/base/diagnosis"
	"github.com/postrider/postrider/relay/internal/event"
	"github.com/postrider/postrider/relay/internal/ops"
	"github.com/postrider/postrider/relay/internal/ops/deadletters"
	"github.com/postrider/postrider/relay/internal/ops/waits"
)

func init() {
	register(
		route{"GET", "/consumers", Viewer, asPage("consumers", (*Server).showConsumers)},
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
	Open    *event.Count    `json:"open"`
	Oldest  *ops.DeadLetter `json:"oldest"`
	Waiting []waits.Wait    `json:"waiting,omitempty"`
	NoTopic bool            `json:"topic_missing"`
	Ignored int             `json:"ignored_records,omitempty"`
	Error   *errorView      `json:"kafka_error,omitempty"`
}

type consumersPage struct {
	*consumerList
	Tabs failureTabs
}

func (s *Server) showConsumers(r *http.Request) (consumersPage, error) {
	list, err := s.listConsumers(r)
	if err != nil {
		return consumersPage{}, err
	}
	open := event.Count{Exact: list.Error == nil}
	for _, g := range list.Groups {
		open = addCounts(open, *cmp.Or(g.Open, &event.Count{Exact: g.NoTopic}))
	}
	page := consumersPage{list, failureTabs{DeadLetters: &open}}
	if n := s.Overview.Counts(); n != nil {
		page.Tabs.Events = new(addCounts(n.Failed, n.Dead))
	}
	return page, nil
}

func (s *Server) listConsumers(r *http.Request) (*consumerList, error) {
	groups, err := s.consumerGroups(r.Context(), time.Now())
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
		found, err = s.Overview.Watcher().Find(ctx, client, groups, s.Overview.Topics(ctx, time.Time{}))
		return err
	})
	found.Partial = err != nil
	return found
}

// consumerGroups is the console's only way to a dead-letter topic, so a request cannot name an arbitrary one.
// With an error, it returns the groups that it could read.
// It reuses a listing that is newer than since.
func (s *Server) consumerGroups(ctx context.Context, since time.Time) (groups []ops.GroupDeadLetters, err error) {
	s.syncPeers()
	topics, known := s.Overview.Topics(ctx, since).Known, s.Overview.Watcher().Groups
	ctx, cancel := context.WithTimeout(ctx, ops.TimeLimit(discoveryTimeout))
	defer cancel()
	err = s.Config.Cluster.WithClient(ctx, func(client *kgo.Client) error {
		listed, err := known.List(ctx, client, since)
		for _, g := range ops.Reading(listed, topics) {
			groups = append(groups, known.DeadLetters(g))
		}
		return err
	}, kgo.RetryTimeout(2*time.Second))
	return groups, err
}

func (s *Server) consumerGroup(ctx context.Context, name string) (*ops.GroupDeadLetters, error) {
	if name == "" {
		return nil, problem(http.StatusBadRequest, "deadletters.missing_parameter", "group")
	}
	began := time.Now()
	named := func(g ops.GroupDeadLetters) bool { return g.Name == name }
	groups, err := s.consumerGroups(ctx, began)
	if err == nil && !slices.ContainsFunc(groups, named) && s.Overview.FindTopicsOf(ctx, began, name) {
		groups, err = s.consumerGroups(ctx, began)
	}
	if i := slices.IndexFunc(groups, named); i >= 0 {
		return &groups[i], nil
	}
	if err != nil {
		return nil, kafkaDown(err)
	}
	return s.newGroup(ctx, name, began)
}

// newGroup finds a group that is getting its history, and so has no offsets on the outbox's topics yet.
func (s *Server) newGroup(ctx context.Context, name string, since time.Time) (*ops.GroupDeadLetters, error) {
	known := s.Overview.Watcher().Groups
	var listed []ops.ConsumerGroup
	err := s.Config.Cluster.WithClient(ctx, func(client *kgo.Client) (err error) {
		listed, err = known.List(ctx, client, since)
		return err
	})
	if err != nil {
		return nil, kafkaDown(err)
	}
	for _, g := range listed {
		if g.Name == name && waits.IsNew(g) {
			g.Topics = s.Overview.Topics(ctx, since).Known
			return new(known.DeadLetters(g)), nil
		}
	}
	return nil, problem(http.StatusNotFound, "deadletters.unknown_group", clipText(200, name))
}

// deadLetterError keeps an error of the dead-letter topic from being attributed to the database.
func deadLetterError(err error) error {
	if setup := diagnosis.As(err); setup != nil && setup.Kind != diagnosis.Unreachable {
		return err
	}
	if errors.Is(err, context.DeadlineExceeded) {
		return problem(http.StatusServiceUnavailable, "deadletters.timeout")
	}
	return kafkaDown(err)
}
