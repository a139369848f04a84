package roster

import (
	"fmt"

	"github.com/postrider/postrider/internal/base/diagnosis"
	"github.com/postrider/postrider/relay/internal/config"
	"github.com/postrider/postrider/relay/internal/event"
	"github.com/postrider/postrider/relay/internal/source/table/mapping"
)

// CollidingIDs finds the entries whose outboxes would publish the same event ids to one topic. Only config validate
// fails for them. A relay warns and runs, because consumers that do not deduplicate work with such a list.
func CollidingIDs(l *config.Loaded) (problems config.Problems) {
	const key = "outbox.event_id_prefix"
	first := map[string]string{}
	for _, e := range l.Outboxes() {
		space := idSpace(&e.Config)
		if space == "" {
			continue
		}
		if other, err := e.Tenant("other"); e.Discover != (config.Discover{}) && err == nil && idSpace(&other.Config) == space {
			problems = append(problems, config.ProblemAt(e.Origin(key), key,
				"is the same for every tenant, so their events have the same ids in one topic", diagnosis.Say(`use a prefix such as "shop-${tenant}-"`)))
		} else if first[space] != "" {
			problems = append(problems, config.ProblemAt(e.Origin(key), key,
				fmt.Sprintf("%s and %s publish the same event ids to one topic", first[space], e.Label), diagnosis.Say("give each outbox its own prefix")))
		}
		first[space] = e.Label
	}
	return problems
}

// idSpace names the space in which an outbox's event ids must be unique, if they are a prefix and a row id. It is
// empty otherwise, and for presets whose row ids are unique across tables.
func idSpace(c *config.Config) string {
	isRowID := func(c event.Columns) bool { return c.ID != "" && (c.EventID == "" || c.EventID == c.ID) }
	if c.Outbox.EventIDPrefix == "" || !isRowID(c.Outbox.Columns) || isRowID(mapping.Presets[c.Outbox.Preset].Columns) {
		return ""
	}
	return fmt.Sprintf("%q %q %q", c.Outbox.EventIDPrefix, c.Topic, c.Kafka.Reveal()["bootstrap.servers"])
}
