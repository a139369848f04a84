package infer

import (
	"cmp"
	"fmt"
	"regexp"
	"slices"

	"github.com/postrider/postrider/relay/internal/event"
	"github.com/postrider/postrider/relay/internal/source/table/mapping"
)

var recordKeyName = regexp.MustCompile(`^(kafka)?(message|msg|record)?key$`)

// namesRecordKey reports whether c is named after the key itself. A partition_key may only choose the partition.
func namesRecordKey(c *column) bool {
	return slices.ContainsFunc(c.forms[:2], recordKeyName.MatchString)
}

// checkKey asks if another column would give the sampled rows other keys. The wrong one makes compaction merge
// entities, and tombstones miss them.
func (in *inference) checkKey(m *mapping.Mapping, events []event.Event) {
	if !m.Has(mapping.MessageKey) && !m.Has(mapping.AggregateID) {
		return
	}
	chosen := in.column(m.Columns.MessageKey)
	if !m.Has(mapping.MessageKey) {
		chosen = in.column(m.Columns.AggregateID)
	}
	name := cmp.Or(m.Table.Columns.MessageKey, m.Table.Columns.AggregateID)
	if chosen != nil {
		name = chosen.name
	}
	var differing []*column
	for _, c := range in.rivalKeys(m, chosen) {
		switch differs := in.differsFromKeys(c, events); {
		case differs && !in.given[columnKeys+"message_key"]:
			differing = append(differing, c)
		case (differs || in.sampled == 0) && keyRole.fits(c):
			in.warn("records are keyed, partitioned and ordered by %s, not by %s; if the previous publisher used %[2]s, "+
				"their partitions will differ, so let consumers catch up before you switch", name, c.name)
		}
	}
	if differing != nil {
		in.ask(fmt.Sprintf("the record key could be %s or %s, which differ in the sampled rows; "+
			"the key also decides a record's partition and order", name, listOf(differing)), prose(in.keyChoices(m, chosen, differing))...)
	}
}

// rivalKeys returns the other columns that fit the record key. chosen is nil for a computed key.
func (in *inference) rivalKeys(m *mapping.Mapping, chosen *column) []*column {
	aggregate := in.column(m.Columns.AggregateID)
	// A message_key exists to override the aggregate's id, so the two are expected to differ.
	overrides := chosen == nil || namesRecordKey(chosen)
	return filter(in.columns, func(c *column) bool {
		switch {
		case c == chosen || in.ignored[c]:
			return false
		case c == aggregate:
			return !overrides
		case in.used[c]:
			return false
		case aggregateIDRole.fits(c):
			return chosen != nil && chosen == aggregate && !in.given[columnKeys+"aggregate_id"] &&
				(!referenceRole.fits(c) || referenceRole.fits(chosen))
		}
		return keyRole.fits(c) || routingKeyRole.fits(c) && !every(c.values, eventName.MatchString)
	})
}

// differsFromKeys reports whether a sampled row has a value in c that is not its event's key.
func (t *table) differsFromKeys(c *column, events []event.Event) bool {
	at := slices.Index(t.columns, c)
	for i, row := range t.rows {
		if key := events[i].Key; row[at] != "" && (key == nil || *key != row[at]) {
			return true
		}
	}
	return false
}

func (in *inference) keyChoices(m *mapping.Mapping, chosen *column, rivals []*column) (remedies []string) {
	const key = columnKeys + "message_key"
	choice := func(c *column) string {
		source := c.name
		if source == m.Columns.AggregateID {
			source = "-" // Naming the column would take it away from aggregate_id.
		}
		return "if consumers receive " + c.name + " as the key, add " + setFlag(key, source)
	}
	if chosen == nil {
		keep := "to keep the first, add"
		for _, c := range rivals {
			keep += " " + ignoreFlag(c)
		}
		return append([]string{keep}, mapEach(rivals, choice)...)
	}
	remedies = append([]string{choice(chosen)}, mapEach(rivals, choice)...)
	if other := rivals[0].name; !in.filled(chosen) && plainName.MatchString(chosen.name) && plainName.MatchString(other) {
		remedies = append(remedies, fmt.Sprintf("to use %s only where %s is empty, add %s",
			other, chosen.name, setFlag(key, "coalesce("+chosen.name+", "+other+")")))
	}
	return remedies
}
