package infer

import (
	"cmp"
	"context"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/postrider/postrider/internal/base/diagnosis"
	"github.com/postrider/postrider/relay/internal/source/table/mapping"
)

// An outbox row often carries columns of the order or payment that it is about. Taken for delivery state, such a
// column would hide events and be overwritten. This file looks for signs of that.

var (
	// tradeWord is what happens to an order more often than to a message.
	tradeWord = regexp.MustCompile(`shipped|confirm|已确认`)
	// outcomeWord is what happens to either.
	outcomeWord = regexp.MustCompile(`complet|finish|succe|executed|delivered|consumed|^ok$|完成|成功`)
	// publishWord makes a name or a phrase one about publishing.
	publishWord   = regexp.MustCompile(`outbox|send|publish|relay|dispatch|sync|push|kafka|发送|投递|发布|推送|消息`)
	entityComment = regexp.MustCompile(`(?i)(订单|支付|交易|物流|审核|业务)状态|(order|payment|invoice|shipment|booking|account)('s)? (status|state)`)
	// attemptTime matches the past tenses that may also name the last attempt or a worker's lease.
	attemptTime = regexp.MustCompile(`delivered|consumed|executed`)
	// scheduleRole matches times that may say when to publish the event, or when something in it takes place.
	scheduleRole = newRole(temporal, timeNames(`due|scheduled?(for)?`)+`(`+sendVerbs+`)(at|on)`, "")
	lockRole     = newRole(scalar|timestamp|boolean, `.*(lock|lease|claim|worker).*`, "")
)

// entity returns a column that identifies a particular kind of business entity, such as order_id, or nil.
func (in *inference) entity() *column {
	return cmp.Or(filter(in.columns, func(c *column) bool {
		generic := plumbingRole.fits(c) || aggregateIDRole.fits(c) || keyRole.fits(c) || eventIDRole.fits(c)
		return entityRole.fits(c) && !generic && !c.serial && c.name != in.value(columnKeys+"id")
	})...)
}

// subjectOf returns order for order_id.
func subjectOf(entity *column) string { return idSuffix.ReplaceAllString(entity.forms[0], "") }

// machinery reports whether the table has anything that only a publisher needs.
func (in *inference) machinery() bool {
	return in.mapped("retry_count") != nil || len(in.predicates) > 0 ||
		slices.ContainsFunc(in.columns, func(c *column) bool { return lockRole.fits(c) || dueRole.fits(c) && !scheduleRole.fits(c) })
}

// copied reports whether the sampled documents have a member of c's name that is set in as many rows as c is.
// A payload is written once, so it cannot know of the delivery.
func (in *inference) copied(c *column) bool {
	set := func(c *column) int {
		return len(filter(c.values, func(v string) bool { return v != "false" && !zeroTime.MatchString(v) }))
	}
	return set(c) > 0 && slices.ContainsFunc(filter(in.columns, holdsJSON), func(document *column) bool {
		return slices.ContainsFunc(members(document), func(m *column) bool { return m.forms[0] == c.forms[0] && set(m) == set(c) })
	})
}

// mentioned reports whether each sampled row for which word is not empty has that word in its event type or payload.
func (in *inference) mentioned(c *column, word func(value string) string) bool {
	at, found := slices.Index(in.columns, c), false
	for _, row := range in.rows {
		w := strings.ToLower(word(row[at]))
		if w == "" {
			continue
		}
		if found = slices.ContainsFunc(in.columns, func(o *column) bool {
			cell := strings.ToLower(row[slices.Index(in.columns, o)])
			return o != c && (eventTypeRole.fits(o) && strings.Contains(cell, w) || isObject(cell) && strings.Contains(cell, w+`"`) && !strings.Contains(cell, w+`":`))
		}); !found {
			return false
		}
	}
	return found
}

// businessName returns a reason to think that a flag or time is the entity's, or "".
func (in *inference) businessName(c *column) string {
	switch name := c.forms[0]; {
	case in.copied(c):
		return "the payloads have the same field"
	case publishWord.MatchString(name):
	case tradeWord.MatchString(name):
		return "its name also fits an order"
	case outcomeWord.MatchString(name) && in.entity() != nil && !in.machinery():
		return "it may describe " + in.entity().name
	}
	return ""
}

// checkStatus asks if the status may be the entity's.
func (in *inference) checkStatus(ctx context.Context, all states, m markers, order []*column) {
	c := m.status
	if in.given[columnKeys+"status"] || in.given[stateKeys+"sent"] {
		return
	}
	reason := in.businessName(c)
	if !sentFlagRole.fits(c) && !pendingFlagRole.fits(c) {
		reason = in.businessStatus(ctx, all, m, order)
	}
	if reason == "" {
		return
	}
	remedies := []string{"if it records publishing, add " + columnFlag("status", c) + "; the relay then overwrites it, and skips the rows that it shows as sent"}
	if flag := cmp.Or(in.free(func(o *column) bool { return sentFlagRole.fits(o) && in.isFlag(o) })...); flag != nil {
		remedies = append(remedies, "if "+flag.name+" records publishing, add "+columnFlag("status", flag))
	} else {
		remedies = append(remedies, in.otherwise(c, "if it is business data, add "+setFlag(columnKeys+"status", "-"))...)
	}
	in.askFirst(fmt.Sprintf("%s (%s) may be business data, not the state of publishing: %s", c.name, all.present(), reason), prose(remedies)...)
}

// businessStatus returns a reason to think that a status is the entity's, or "".
func (in *inference) businessStatus(ctx context.Context, all states, m markers, order []*column) string {
	c, described := m.status, legend(m.status)
	says := func(s *state) string { return fold(cmp.Or(described[s.value], s.value)) }
	worded := states(filter(all, func(s *state) bool { return !s.assumed && s.value != mapping.Null && !wholeNumber.MatchString(says(s)) }))
	done := worded.with(sent, confirmed)
	published := slices.ContainsFunc(done, func(s *state) bool {
		return publishWord.MatchString(says(s)) || !tradeWord.MatchString(says(s)) && !outcomeWord.MatchString(says(s))
	})
	trade := filter(done, func(s *state) bool { return tradeWord.MatchString(says(s)) })
	foreign := filter(worded.with(unknown), func(s *state) bool { return s.rows == 0 })
	// An application sets an entity's status itself, while a column default is typical of an outbox.
	bare := !in.machinery() && m.sentAt == nil && (c.initial == "" || fold(c.initial) == "created")
	entity := in.entity()
	switch {
	case entityComment.MatchString(c.comment):
		return "its comment says so"
	case c.kind == text && (len(distinct(c.values)) > 1 || bare) && every(c.values, isWord) && in.mentioned(c, func(v string) string { return v }):
		return "the events carry the same value"
	case entity != nil && strings.HasPrefix(c.forms[0], subjectOf(entity)):
		return "it is named after " + entity.name
	case publishWord.MatchString(c.forms[0]), worded == nil:
	case published && bare && slices.ContainsFunc(worded, func(s *state) bool { return says(s) == "draft" }):
		return "messages are not drafts"
	case published:
	case trade != nil:
		return trade[0].value + " also fits an order"
	case foreign != nil && !in.machinery():
		return "it allows " + foreign[0].value
	case m.sentAt != nil && slices.ContainsFunc(done, func(s *state) bool { return s.timed < s.rows }):
		return "finished rows have no " + m.sentAt.name
	case bare && entity != nil && (done != nil || strings.Contains(fold(in.name), subjectOf(entity)) || slices.Contains(mapEach(worded, says), "created")):
		return "it may describe " + entity.name
	case in.machinery() || m.sentAt != nil:
	case worded.with(withheld).present() != nil:
		return worded.with(withheld).present()[0].value + " also fits an order"
	case order != nil && in.overtaken(ctx, order[0], in.oneOf(c, all.with(waiting).present().values()...), in.oneOf(c, done.present().values()...), "DESC") > 0:
		return "pending and finished rows alternate"
	}
	return ""
}

func isWord(value string) bool { return len(value) > 2 && !wholeNumber.MatchString(value) }

// ambiguousTime reports whether only a vague name suggests that c is set after a successful send.
func (in *inference) ambiguousTime(c *column) bool {
	switch {
	case in.given[columnKeys+"sent_at"], in.indexedNull(c):
		return false
	case sentAtRole.fits(c):
		// Symfony Messenger leases a row with the current time, and acknowledges it with the year 9999.
		return attemptTime.MatchString(c.forms[0]) && !in.acknowledged(c)
	}
	// Zero for "not yet", in a table that counts no attempts, is the convention for a sent time.
	return c.nullable || in.mapped("retry_count") != nil
}

func (in *inference) acknowledged(c *column) bool {
	return sentAtRole.fits(c) && len(c.values) > 0 && every(c.values, func(v string) bool { return strings.HasPrefix(v, "9999-") })
}

// checkSentTime asks if the sent time may be something else, and reports whether it did.
func (in *inference) checkSentTime(ctx context.Context, all states, m markers) bool {
	c, created := m.sentAt, in.mapped("created_at")
	if in.given[columnKeys+"sent_at"] {
		return false
	}
	remedies := []string{"if it is set only once a row has been published, add " + columnFlag("sent_at", c) + "; the relay then writes it"}
	if m.status == nil {
		remedies[0] += ", and skips the rows that have it"
	}
	times, reason := in.period(ctx, c, anyRow), in.businessName(c)
	contradicted := slices.ContainsFunc(all, func(s *state) bool {
		return s.timed > 0 && s.meaning <= waiting || s.timed < s.rows && (s.meaning == sent || s.meaning == confirmed)
	})
	switch {
	case times.last.After(in.future(c)) && !in.acknowledged(c):
		reason = "it holds times as late as " + times.last.Format(time.DateOnly)
	case reason != "":
	case created != nil && in.precedes(c, created):
		reason = "it is earlier than " + created.name + " in some rows"
	case m.status == nil && created == nil && in.alwaysSet(c) && !in.indexedNull(c):
		reason = "every sampled row has it"
		remedies = append(remedies, "if it is the time of writing, add "+columnFlag("created_at", c))
	case in.ambiguousTime(c) && (m.status == nil || contradicted):
		reason = "the name also fits a schedule, the last attempt or a lease"
	default:
		return false
	}
	if m.status == nil && in.ambiguousTime(c) && !times.last.After(in.future(c)) {
		remedies = append(remedies, "if it is the time of the last attempt or of a lease, add "+columnFlag("updated_at", c))
	}
	if !in.given[columnKeys+"next_retry_at"] {
		remedies = append(remedies, "if it is the time at which to publish, add "+columnFlag("next_retry_at", c))
	}
	in.askFirst(fmt.Sprintf("%s (set in %s) may not be the time of publishing: %s", c.name, rowCount(times.rows), reason),
		prose(append(remedies, in.otherwise(c, "if it is something else, add "+ignoreFlag(c))...))...)
	return true
}

// precedes reports whether a sampled row has a time in c that is more than a day before its time in other.
func (in *inference) precedes(c, other *column) bool {
	i, j := slices.Index(in.columns, c), slices.Index(in.columns, other)
	return slices.ContainsFunc(in.rows, func(row []string) bool {
		at := parseTime(row[i])
		return !at.IsZero() && !zeroTime.MatchString(row[i]) && parseTime(row[j]).Sub(at) > 24*time.Hour
	})
}

// checkSchedule asks about a time such as due_date or send_at that lies ahead. As next_retry_at, an
// invoice's due date would hold its event back; unmapped, a schedule would be ignored.
func (in *inference) checkSchedule(ctx context.Context, selected string) {
	for _, c := range in.columns {
		mapped := c == in.mapped("next_retry_at")
		if !isTime(c) || !scheduleRole.fits(c) && !sendAtRole.fits(c) || in.used[c] && !mapped || in.given[columnKeys+"next_retry_at"] {
			continue
		}
		certain := mapped && in.machinery() && !strings.HasPrefix(c.forms[0], "due")
		if ahead := in.period(ctx, c, selected); ahead.last.After(in.future(c)) && !certain {
			in.ask(fmt.Sprintf("%s holds times as late as %s, which may or may not be when to publish", c.name, ahead.last.Format(time.DateOnly)),
				diagnosis.Say("to hold each event until that time, add "+columnFlag("next_retry_at", c)+"; the relay overwrites it after a failure"),
				diagnosis.Say("to publish events at once, add "+ignoreFlag(c)))
		}
	}
}
