package ops

import (
	"context"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"golang.org/x/sync/errgroup"

	"github.com/postrider/postrider/relay/internal/config"
	"github.com/postrider/postrider/relay/internal/event"
	"github.com/postrider/postrider/relay/internal/ops/deadletters"
	"github.com/postrider/postrider/relay/internal/record"
	"github.com/postrider/postrider/relay/internal/source/table/sqlstore"
	"github.com/postrider/postrider/relay/internal/store"
)

// A topic belongs to an outbox if its configuration names the topic or one of its rows is routed there. That a name
// fits a template proves nothing, because other outboxes use the same templates.

const (
	// MaxTopics bounds the topics that are inspected, since their names come from rows.
	MaxTopics = 500

	topicRows    = 10_000
	topicReaders = 4 // of deadLetterReaders, so that requests keep the others
)

// Topics is what is known about an outbox's topics.
type Topics struct {
	Known   []string
	Partial bool // The rows cannot show them all, because there are none or too many, or they need not stay.
}

// Browse reads rows as sqlstore.Admin.Browse does.
type Browse func(context.Context, event.Filter, sqlstore.Window) (sqlstore.Listing, error)

// BrowseRows reads both tables in log-only mode. Unlike Outbox.Browse, it does not ask Kafka for the events' states.
func BrowseRows(cfg *config.Config, outbox store.Outbox) Browse {
	return func(ctx context.Context, f event.Filter, w sqlstore.Window) (sqlstore.Listing, error) {
		page, err := outbox.Queue().SQL().Browse(ctx, f, w)
		if err == nil && cfg.LogOnly() {
			if table, err := outbox.Table(ctx); err == nil { // this mode does not require SELECT on it
				written, _ := table.SQL().Browse(ctx, f, w)
				page.Rows = append(page.Rows, written.Rows...)
			}
		}
		return page, err
	}
}

// Configured has the topics that follow from the configuration alone.
type Configured struct {
	// Checked are written without variables, and include the dead-letter topic. A start checks no others, because
	// checking more topics than a previous release did could hold up a rollout.
	Checked []string
	// Routed are those of the routes whose events all go to one topic.
	Routed []string
	// Templates are the routes' topics that have variables.
	Templates []string
}

// ConfiguredTopics walks the routes.
func ConfiguredTopics(cfg *config.Config) (c Configured) {
	router := cfg.Router()
	for _, route := range append(slices.Clip(router.Routes), record.Route{Topic: router.Default}) {
		name, static := RouteTopic(router, route)
		if static {
			c.Routed = append(c.Routed, name)
		}
		if _, literal := route.Topic.Static(); literal {
			c.Checked = append(c.Checked, name)
		} else {
			c.Templates = append(c.Templates, route.Topic.String())
		}
	}
	if name := cfg.Relay.Retry.DeadLetterTopic; name != "" {
		c.Checked = append(c.Checked, name)
	}
	return c
}

// RouteTopic returns a route's topic if all its events have the same, and otherwise what remains of its template.
func RouteTopic(router record.Router, route record.Route) (name string, static bool) {
	name = route.Topic.String()
	for variable, value := range map[string]string{"${aggregate_type}": route.AggregateType, "${event_type}": route.EventType} {
		if value != "" {
			name = strings.ReplaceAll(name, variable, value)
		}
	}
	static = name != "" && !strings.Contains(name, "${")
	if static && router.Rename != nil {
		name = router.Rename(name)
	}
	return name, static
}

// RoutedTopics returns the topics of the rows, each once.
func RoutedTopics(cfg *config.Config, rows []event.EventRow) (names []string) {
	router, seen := cfg.Router(), map[string]bool{}
	for i := range rows {
		if to, failure := router.Route(&rows[i].Event); failure == nil && !seen[to.Topic] {
			seen[to.Topic], names = true, append(names, to.Topic)
		}
	}
	return names
}

// RecentTopics returns the topics of as many of the newest rows as it can read in about the given time.
func RecentTopics(ctx context.Context, cfg *config.Config, browse Browse, within time.Duration) (Topics, error) {
	page, err := browse(ctx, event.Filter{Limit: topicRows}, sqlstore.Window{Rows: topicRows, Until: time.Now().Add(TimeLimit(within))})
	return Topics{RoutedTopics(cfg, page.Rows), len(page.Rows) == 0 || page.Next != "" || cfg.Relay.AfterSend != "mark"}, err
}

// DeadLetteredTopics finds topics beyond the known ones by looking up the rows of the groups' dead-letter records,
// which works however many newer rows there are. It returns what it has found when ctx ends. The records only choose
// which rows are read, so they cannot add another outbox's topic.
func (gs *Groups) DeadLetteredTopics(ctx context.Context, client *kgo.Client, browse Browse, known []string, groups []ConsumerGroup) []string {
	found := make([][]string, len(groups))
	var readers errgroup.Group
	readers.SetLimit(topicReaders)
	for i, g := range groups {
		readers.Go(func() error {
			counted, _ := gs.CountDeadLetters(ctx, client, g) // Another service's topic may be unreadable.
			for topic, origin := range counted.Origins {
				if ids := origin.EventIDs; len(ids) > 0 && !slices.Contains(known, topic) {
					// The id column may reject another service's ids, which must not fail the other lookups.
					page, _ := browse(ctx, event.Filter{EventIDs: ids, Limit: deadletters.MaxEventIDs}, sqlstore.Window{Rows: deadletters.MaxEventIDs})
					found[i] = append(found[i], RoutedTopics(&gs.cfg.Config, page.Rows)...)
				}
			}
			return nil
		})
	}
	_ = readers.Wait()
	return slices.Concat(found...)
}

// OfOtherTopics returns the listed groups that have a dead-letter topic and offsets outside the known topics.
// It ignores errors, which the caller's own listing reports.
func (gs *Groups) OfOtherTopics(ctx context.Context, client *kgo.Client, since time.Time, known []string) []ConsumerGroup {
	groups, _ := gs.List(ctx, client, since)
	groups = slices.DeleteFunc(groups, func(g ConsumerGroup) bool { return len(g.Within(known).Topics) == len(g.Topics) })
	if len(groups) == 0 {
		return nil
	}
	existing, _ := kadm.NewClient(client).ListTopics(ctx)
	return slices.DeleteFunc(groups, func(g ConsumerGroup) bool { return !existing.Has(g.DeadLetterTopic()) })
}
