package infer

import (
	"regexp"
	"slices"
	"strings"

	"github.com/postrider/postrider/internal/base/diagnosis"
)

var idSuffix = regexp.MustCompile(identifier + `$`)

// key looks for the record key of a table that has no key column.
func (in *inference) key(payload, headers string) {
	const key = columnKeys + "message_key"
	if in.has(key) {
		return
	}
	top := members(in.sampledField(payload))
	var nested, carried []*column
	for _, m := range top {
		nested = append(nested, members(m)...)
	}
	for _, c := range append(in.free(holdsJSON), in.sampledField(headers)) {
		if c != in.sampledField(payload) {
			carried = append(carried, members(c)...)
		}
	}
	for _, candidates := range [][]*column{carried, top} {
		if found, _ := headerKeyRole.best(candidates); len(found) == 1 {
			in.set(key, found[0].name, "a member of the sampled JSON that is named like a key")
			return
		}
	}
	isEntity := func(c *column) bool {
		return entityRole.fits(c) && !plumbingRole.fits(c) && !c.serial && in.inUse(c) && (c.sqlType != memberType || !c.nullable)
	}
	recurs := func(r role) func(*column) bool {
		return func(c *column) bool { return r.fits(c) && in.filled(c) && repeats(c.values) }
	}
	correlation := in.free(recurs(correlationRole))
	if len(correlation) == 1 && slices.ContainsFunc(in.columns, conversationRole.fits) {
		in.assign("message_key", correlation[0], "it repeats, and beside a conversation id it identifies an entity, not a request")
		return
	}
	for _, candidates := range [][]*column{
		slices.Concat(in.free(isEntity), filter(top, isEntity), filter(top, recurs(bareIDRole))),
		correlation,
		slices.Concat(filter(nested, isEntity), filter(nested, recurs(bareIDRole))),
	} {
		if len(candidates) > 0 {
			in.chooseKey(candidates)
			return
		}
	}
	if in.pick("message_key", keyRole, nil) == nil && in.pick("aggregate_id", aggregateIDRole, nil) == nil {
		in.warn("no record key was found, so consumers get no order between events; set %s to a column or a JSON path such as payload$.orderId", key)
	}
}

// chooseKey prefers the id of the entity that the events are named after: orderId for OrderPaid.
func (in *inference) chooseKey(candidates []*column) {
	const key = columnKeys + "message_key"
	subjects := []string{in.name, in.value("topic")}
	for _, c := range in.columns {
		if eventTypeRole.fits(c) || aggregateRole.fits(c) || topicRole.fits(c) {
			subjects = append(subjects, distinct(c.values)...)
		}
	}
	about := fold(strings.Join(subjects, " "))
	evidence := "the only likely identifier among the columns and in the sampled JSON"
	narrow := func(why string, keep func(*column) bool) {
		if kept := filter(candidates, keep); len(kept) > 0 && len(kept) < len(candidates) {
			candidates, evidence = kept, why
		}
	}
	narrow("identifies what the events are named after", func(c *column) bool {
		return strings.Contains(about, idSuffix.ReplaceAllString(c.forms[1], ""))
	})
	narrow("the only business identifier with a column of its own", func(c *column) bool { return c.sqlType != memberType })
	if len(candidates) > 1 {
		in.ask("the record key could be "+strings.Join(names(candidates), " or "), diagnosis.Say("add --set '"+key+"="+candidates[0].name+"' or another of them, or - for no key"))
		return
	}
	in.set(key, candidates[0].name, evidence)
	in.warn("the table has no key column, so %s was chosen; if consumers expect another key, set %s", candidates[0].name, key)
}
