package infer

import (
	"slices"
	"strings"

	"github.com/postrider/postrider/relay/internal/source/table/mapping"
)

// checkEmptyKeys warns of empty strings, which many frameworks write for "no key".
func (in *inference) checkEmptyKeys(m *mapping.Mapping) {
	n := in.emptyKeys(m)
	if n == 0 {
		return
	}
	remedy := "have the service write NULL or a real key"
	switch settings := in.coalescedKeys(m); {
	case settings == "":
	case m.Table.Own:
		remedy += ", or set " + settings + " and outbox.time_zone: UTC, which makes this a mapped table with a companion and slower polls"
	default:
		remedy = "to treat an empty value like NULL, set " + settings
	}
	in.warn("%d of %d sampled rows have an empty key, which is one key for all of them: they share a partition, and one failed event blocks the rest; %s",
		n, in.sampled, remedy)
}

func (t *table) emptyKeys(m *mapping.Mapping) (n int) {
	for _, row := range t.cells {
		if key := keyOf(m, t.columns, row); key != nil && *key == "" {
			n++
		}
	}
	return n
}

// coalescedKeys returns the fewest settings that leave no sampled key empty, or "" if none do.
func (in *inference) coalescedKeys(m *mapping.Mapping) string {
	for _, fields := range [][]string{{"message_key"}, {"aggregate_id"}, {"message_key", "aggregate_id"}} {
		changed := m.Table
		var settings []string
		for _, l := range slices.Backward(mapping.Logical(&changed.Columns)) {
			if *l.Column != "" && slices.Contains(fields, l.Name) {
				*l.Column = "coalesce(" + *l.Column + ")"
				settings = append(settings, columnKeys+l.Name+": "+flow(*l.Column))
			}
		}
		if cured, err := mapping.Resolve(changed, mapping.CatalogOf(in.Table, names(in.columns))); err == nil && in.emptyKeys(cured) == 0 {
			return strings.Join(settings, " and ")
		}
	}
	return ""
}
