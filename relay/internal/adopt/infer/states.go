package infer

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"

	"github.com/postrider/postrider/internal/base/diagnosis"
	"github.com/postrider/postrider/relay/internal/source/table/mapping"
)

// state is one value of the status column.
type state struct {
	value       string // mapping.Null for NULL
	rows, timed int64  // timed rows have a sent time
	meaning     meaning
	evidence    string
	given       bool
	assumed     bool // the table does not show the value
}

// learn sets the meaning unless better evidence has done so.
func (s *state) learn(m meaning, evidence string) {
	if s.meaning == unknown {
		s.meaning, s.evidence = m, evidence
	}
}

type states []*state

func (all *states) get(value string) *state {
	if i := slices.IndexFunc(*all, func(s *state) bool { return s.value == value }); i >= 0 {
		return (*all)[i]
	}
	*all = append(*all, &state{value: value})
	return (*all)[len(*all)-1]
}

// with returns the states that have one of the meanings, in the order of the meanings.
func (all states) with(meanings ...meaning) (found states) {
	for _, m := range meanings {
		found = append(found, filter(all, func(s *state) bool { return s.meaning == m })...)
	}
	return found
}

func (all states) present() states { return filter(all, func(s *state) bool { return s.rows > 0 }) }

func (all states) values() []string { return mapEach(all, func(s *state) string { return s.value }) }

func (all states) String() string {
	var parts []string
	for _, s := range all {
		parts = append(parts, fmt.Sprintf("%.40s in %s", cmp.Or(s.value, `""`), rowCount(s.rows)))
	}
	return cmp.Or(strings.Join(parts, ", "), "no rows")
}

var stateMeanings = []struct {
	name    string
	meaning meaning
}{{"new", waiting}, {"sent", sent}, {"sending", claimed}, {"failed", retrying}, {"dead", dead}}

// states works out what each status value means, from the strongest evidence to the weakest.
func (in *inference) states(ctx context.Context, m markers, order []*column) {
	all := in.census(ctx, m, nil)
	if len(all) >= maxStates {
		in.askFirst(m.status.name+" has too many values to be a delivery status", diagnosis.Say("add --set outbox.columns.status=COLUMN, or - for none"))
		return
	}
	for _, key := range stateMeanings {
		for _, v := range in.stored(m.status, mapping.Values(in.value(stateKeys+key.name))) {
			s := all.get(v)
			s.learn(key.meaning, "")
			s.given = true
		}
	}
	in.fromDefinition(&all, m.status)
	if m.sentAt != nil && !in.checkSentTime(ctx, all, m) && !in.ambiguousTime(m.sentAt) {
		in.fromSentTimes(all, m)
	}
	in.fromLayout(ctx, all, m.status, order)
	in.assumeSent(&all, m)
	in.checkStatus(ctx, all, m, order)
	in.setStates(all, m.status)
}

// fromDefinition uses the column's comment, labels, default and indexes, and the wording of the values.
func (in *inference) fromDefinition(all *states, c *column) {
	described := legend(c)
	for _, value := range slices.Sorted(maps.Keys(described)) {
		if c.kind == boolean || c.labels != nil && !slices.Contains(c.labels, value) {
			continue
		}
		all.get(value).learn(meaningOf(described[value]), fmt.Sprintf("the column comment says %q", described[value]))
	}
	if flag := in.flagValues(c); flag != nil && (sentFlagRole.fits(c) || pendingFlagRole.fits(c) || c.kind == boolean) {
		if pendingFlagRole.fits(c) || !sentFlagRole.fits(c) && in.initial(c) == flag[1] {
			slices.Reverse(flag)
		}
		all.get(flag[0]).learn(waiting, "a flag named "+c.name)
		all.get(flag[1]).learn(sent, "a flag named "+c.name)
		if c.nullable && !pendingFlagRole.fits(c) && c.initial == "" {
			all.get(mapping.Null).learn(waiting, "the flag has no default")
		}
	}
	for _, label := range c.labels {
		all.get(label).learn(meaningOf(label), "wording of an allowed value")
	}
	for _, s := range all.present() {
		s.learn(meaningOf(s.value), "wording of a value in "+rowCount(s.rows))
	}
	if c.initial != "" {
		s := all.get(in.initial(c))
		// Some designs insert rows as "sending". A default that the comment describes in unknown words is not assumed to be pending.
		unworded := s.meaning == unknown && described[s.value] == "" && meaningOf(s.value) <= claimed
		switch ready := all.with(waiting); {
		case s.given:
		case unworded && ready != nil && c.kind == text: // The application may insert rows first, and release them later.
			if !in.has(stateKeys + "new") {
				in.askFirst(fmt.Sprintf("%s = %s looks pending, but rows are inserted as %s", c.name, ready[0].value, s.value),
					diagnosis.Say(fmt.Sprintf("if the application changes %s to %s when a row may be published, add %s", s.value, ready[0].value, setFlag(stateKeys+"new", ready[0].value))),
					diagnosis.Say("to publish both, add "+setFlag(stateKeys+"new", s.value+","+ready[0].value)))
			}
		case unworded || s.meaning == claimed:
			s.meaning, s.evidence = waiting, "the column's default"
		}
	}
	indexed := in.indexed(c)
	for _, value := range indexed {
		all.get(value).learn(meaningOf(value), "wording of a value in a partial index")
	}
	if len(indexed) == 1 && all.with(waiting) == nil {
		all.get(indexed[0]).learn(waiting, "a partial index selects it")
	}
	for _, s := range all.with(failed) {
		if all.with(dead) != nil {
			s.meaning, s.evidence = retrying, s.evidence+"; another value is final"
		} else if in.indexedTogether(c, s, all.with(waiting)) {
			s.meaning, s.evidence = retrying, "a partial index selects it together with pending rows"
		}
	}
}

func (in *inference) indexedTogether(c *column, s *state, pending states) bool {
	return pending != nil && slices.ContainsFunc(in.predicates, func(p string) bool {
		values := comparedWith(`[\s(]`, c.name, p)
		return slices.Contains(values, s.value) && slices.Contains(values, pending[0].value)
	})
}

// fromSentTimes compares the values with the sent times of their rows.
func (in *inference) fromSentTimes(all states, m markers) {
	timed := states(filter(all.present(), func(s *state) bool { return s.timed == s.rows }))
	untimed := states(filter(all.present(), func(s *state) bool { return s.timed == 0 }))
	if found := timed.with(unknown); len(found) == 1 && all.with(sent, confirmed) == nil {
		found[0].learn(sent, "the only value whose rows all have "+m.sentAt.name)
	}
	if found := untimed.with(unknown); len(found) == 1 && all.with(waiting) == nil {
		found[0].learn(waiting, "the only value whose rows have no "+m.sentAt.name)
	}
	for _, s := range untimed.with(sent) {
		if !s.given && timed.with(confirmed) != nil {
			s.meaning = unknown // in some designs PUBLISHED means handed to the outbox
		}
	}
	for _, s := range all.with(sent, confirmed) {
		if s.timed < s.rows {
			in.warn("%s = %s is taken as sent, although %s is missing in %s", m.status.name, s.value, m.sentAt.name, rowCount(s.rows-s.timed))
		}
	}
	for _, s := range all.with(waiting) {
		if s.timed > 0 && !s.given {
			in.askFirst(fmt.Sprintf("%s = %s looks pending, but %s is set in %d of these rows", m.status.name, s.value, m.sentAt.name, s.timed),
				diagnosis.Say("to publish them, perhaps for the second time, add "+setFlag(stateKeys+"new", strings.Join(all.with(waiting).values(), ","))), diagnosis.Say("if "+m.sentAt.name+" decides, add --set outbox.columns.status=-"))
		}
	}
}

// fromLayout reads two codes in the layouts that have a convention for them. Elsewhere the age of the rows proves
// nothing: the code that older rows have may as well mean in progress, or failed.
func (in *inference) fromLayout(ctx context.Context, all states, c *column, order []*column) {
	codes := all.present()
	if len(codes) != 2 || codes[0].value != "0" || codes[0].meaning > waiting || codes[1].meaning != unknown || all.with(sent, confirmed) != nil || order == nil {
		return
	}
	attempts, second := in.mapped("retry_count"), in.oneOf(c, codes[1].value)
	var evidence string
	switch {
	case codes[1].value == "2" && slices.ContainsFunc(in.columns, func(o *column) bool { return o.forms[0] == "timessent" }):
		evidence = "the codes of eShop's integration event log, which has TimesSent"
	case codes[1].value == "1" && (strings.EqualFold(c.sqlType, "tinyint(1)") || c.kind == text) && attempts != nil && in.mapped("next_retry_at") != nil &&
		in.countRows(ctx, and(second, in.ident(attempts)+" = 0")) > 0 && in.overtaken(ctx, order[0], in.oneOf(c, "0"), second, "ASC") == 0:
		evidence = "a flag beside retry columns, set in older rows that never failed"
	default:
		return
	}
	codes[0].learn(waiting, evidence)
	codes[1].learn(sent, evidence)
	in.warn("only the table's layout shows that %s = %s means sent; check outbox.states.sent", c.name, codes[1].value)
}

var pastTense = regexp.MustCompile(sentVerbs + `|processed|completed`)

// assumeSent chooses a word for a free-text status that has never held a sent row. A number is never chosen,
// because the application may already give it another meaning.
func (in *inference) assumeSent(all *states, m markers) {
	pending := all.with(waiting)
	if pending == nil || all.with(sent, confirmed) != nil {
		return
	}
	if rest := all.with(unknown); len(m.status.labels) == 2 && len(rest) == 1 && (in.isFlag(m.status) || in.machinery()) {
		rest[0].learn(sent, "the only other allowed value")
	}
	like := pending[0].value
	if m.status.labels != nil || meaningOf(like) != waiting || all.with(unknown) != nil {
		return
	}
	word := "sent"
	if m.sentAt != nil {
		word = cmp.Or(pastTense.FindString(fold(m.sentAt.name)), word)
	}
	if isUpper(like) {
		word = strings.ToUpper(word)
	} else if isUpper(like[:1]) {
		word = strings.ToUpper(word[:1]) + word[1:]
	}
	all.get(word).learn(sent, "assumed: no row or constraint shows the value")
	all.get(word).assumed = true
	in.warn("no row has been sent yet, so the value %s is assumed; if the application expects another, set outbox.states.sent", word)
}

func (in *inference) setStates(all states, c *column) {
	pending, done := all.with(waiting), all.with(sent, confirmed)
	if pending == nil { // rows are inserted as "sending"
		for _, s := range all.with(claimed) {
			if c.labels != nil || len(legend(c)) > 1 {
				s.meaning = waiting
			}
		}
		pending = all.with(waiting)
	}
	var remedies []string
	if pending == nil || len(all.with(unknown).present()) > 0 && !in.has(stateKeys+"new") {
		remedies = append(remedies, "add --set outbox.states.new=VALUE for the rows to publish; separate several values with commas")
	}
	if done == nil {
		remedies = append(remedies, "add --set outbox.states.sent=VALUE for the rows already published; the relay writes it to each row that it sends")
	}
	if remedies != nil {
		remedies = append(remedies, "if "+c.name+" is not about delivery, add --set outbox.columns.status=COLUMN, or - for none")
		in.askFirst(fmt.Sprintf("cannot tell what the values of %s mean (%s)", c.name, all.present()), prose(remedies)...)
		return
	}
	// Only states.new takes a list, so it receives the further values that need publishing.
	retried, inFlight := all.with(retrying), all.with(claimed)
	pending = slices.Concat(pending, retried[min(1, len(retried)):], inFlight[min(1, len(inFlight)):])
	isNull := func(s *state) bool { return s.value == mapping.Null }
	var values, evidence []string
	for _, s := range slices.Concat(slices.DeleteFunc(slices.Clone(pending), isNull), filter(pending, isNull)) {
		values, evidence = append(values, s.value), append(evidence, s.evidence)
	}
	in.set(stateKeys+"new", strings.Join(values, ", "), strings.Join(slices.Compact(evidence), "; "))
	first := func(name string, found states) {
		if s := cmp.Or(slices.Concat(found.present(), found)...); s != nil {
			in.set(stateKeys+name, s.value, s.evidence)
		}
	}
	first("sending", inFlight[:min(1, len(inFlight))])
	first("sent", done)
	first("failed", retried[:min(1, len(retried))])
	first("dead", all.with(dead, failed))
}
