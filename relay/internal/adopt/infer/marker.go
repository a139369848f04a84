package infer

import (
	"context"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/postrider/postrider/internal/base/diagnosis"
	"github.com/postrider/postrider/outbox"
)

// zeroTime matches what some writers store instead of NULL.
var zeroTime = regexp.MustCompile(`^(0$|0000-|0001-|1000-|1969-|1970-|-inf)`)

// deliveryWord matches the states that a business entity is unlikely to have.
var deliveryWord = regexp.MustCompile(`(?i)^(sent|published|processed|relayed)$`)

func namesDeliveryStates(c *column) bool {
	return hasStatusWords(c) && !eventTypeRole.fits(c) && slices.ContainsFunc(slices.Concat(c.values, c.labels), deliveryWord.MatchString)
}

func setOnInsert(c *column) bool {
	return (!c.nullable || c.initial != "") && !zeroTime.MatchString(c.initial) && !slices.ContainsFunc(c.values, zeroTime.MatchString)
}

// alwaysSet reports whether there are rows, and every sampled one has a time in c.
func (t *table) alwaysSet(c *column) bool {
	return t.sampled > 0 && t.filled(c) && !slices.ContainsFunc(c.values, zeroTime.MatchString)
}

// markers are the columns that record whether a row was sent.
type markers struct{ status, sentAt *column }

func (m markers) any() bool { return m.status != nil || m.sentAt != nil }

// flagValues returns how a two-valued column spells false and true, or nil for any other column.
func (in *inference) flagValues(c *column) []string {
	if c.kind == boolean && in.dialect == outbox.Postgres {
		return []string{"false", "true"}
	}
	seen := slices.Concat(c.values, c.labels)
	if c.kind == text && c.initial != "" {
		seen = append(seen, c.initial)
	}
	if c.kind == text && len(seen) == 0 {
		return nil
	}
	for _, pair := range [][]string{{"0", "1"}, {"N", "Y"}, {"n", "y"}, {"F", "T"}, {"f", "t"}, {"false", "true"}, {"no", "yes"}, {"NO", "YES"}} {
		if every(seen, func(v string) bool { return slices.Contains(pair, v) }) {
			return pair
		}
	}
	return nil
}

func (in *inference) isFlag(c *column) bool { return in.flagValues(c) != nil }

func (in *inference) markers(ctx context.Context) markers {
	chosen := in.has(columnKeys+"status") || in.mapped("sent_at") != nil
	in.sentTime()
	if best, _ := statusRole.best(in.free(nil)); slices.ContainsFunc(best, hasStatusWords) {
		in.pick("status", statusRole, nil)
	}
	// A flag comes before a status with other values, which may be the business entity's.
	in.pick("status", sentFlagRole, func(c *column) bool { return !isTime(c) })
	in.pick("status", statusRole, func(c *column) bool { return !holdsJSON(c) })
	in.pick("status", pendingFlagRole, in.isFlag)
	worded := in.free(namesDeliveryStates)
	if len(worded) == 1 && !in.has(columnKeys+"status") {
		in.assign("status", worded[0], "its values name delivery states")
	}
	m := markers{in.mapped("status"), in.mapped("sent_at")}
	if !chosen && m.any() {
		in.checkRivals(ctx, m)
	}
	return m
}

func (in *inference) sentTime() {
	unset := func(c *column) bool { return isTime(c) && !setOnInsert(c) }
	indexed := in.free(func(c *column) bool {
		return unset(c) && in.indexedNull(c) && !abandonedRole.fits(c) && !unrelatedTimeRole.fits(c) && !dueRole.fits(c)
	})
	if len(indexed) == 1 && !in.has(columnKeys+"sent_at") {
		in.assign("sent_at", indexed[0], "a partial index selects the rows where it is NULL")
	}
	in.pick("sent_at", sentAtRole, unset)
	in.pick("sent_at", sendAtRole, func(c *column) bool { return unset(c) && (!in.alwaysSet(c) || zeroTime.MatchString(c.initial)) })
}

// checkRivals asks if a second sent flag or sent time divides the rows differently from the chosen marker.
func (in *inference) checkRivals(ctx context.Context, m markers) {
	for _, c := range in.free(nil) {
		var chosen *column
		var field, first, second string
		switch {
		case m.status != nil && (sentFlagRole.fits(c) && in.isFlag(c) || statusRole.fits(c) && isInteger(c) && sentFlagRole.fits(m.status)):
			chosen, field, first, second = m.status, "status", in.asText(m.status), in.asText(c)
		case m.status == nil && sentAtRole.fits(c) && isTime(c) && !setOnInsert(c) && len(c.values) > 0 && !in.indexedNull(m.sentAt):
			chosen, field, first, second = m.sentAt, "sent_at", in.isSet(m.sentAt), in.isSet(c)
		default:
			continue
		}
		if in.disagree(ctx, first, second, chosen == m.sentAt || sentFlagRole.fits(chosen) && sentFlagRole.fits(c)) {
			in.askFirst(fmt.Sprintf("%s and %s disagree on which rows were sent", chosen.name, c.name), diagnosis.Say("add --set "+columnKeys+field+"=COLUMN"))
		} else if statusRole.fits(chosen) && !in.has("outbox.on_sent") && !in.has("relay.after_send") && in.isFlag(c) {
			in.set("outbox.on_sent", map[string]any{c.name: in.flagValues(c)[1]}, "a sent flag that agrees with "+chosen.name)
		} else {
			in.warn("%s also appears to record delivery, but the relay will not write it; add it to outbox.on_sent if other software reads it", c.name)
		}
	}
}

// disagree reports whether rows with one value of the first expression differ in the second.
// Expressions of the same form must also be equal.
func (t *table) disagree(ctx context.Context, first, second string, sameForm bool) bool {
	seen := map[string]bool{}
	for _, row := range t.query(ctx, fmt.Sprintf("SELECT DISTINCT %s, %s FROM %s LIMIT %d", first, second, t.quoted(), maxStates)) {
		if seen[row[0]] || sameForm && row[0] != row[1] {
			return true
		}
		seen[row[0]] = true
	}
	return false
}

// pending decides which rows are to be published.
func (in *inference) pending(ctx context.Context, m markers, order []*column) {
	switch {
	case m.status != nil:
		in.states(ctx, m, order)
	case m.sentAt != nil:
		in.checkSentTime(ctx, nil, m)
		in.set("relay.after_send", "mark", "a row is pending until "+m.sentAt.name+" is set")
	default:
		in.unmarked(ctx, order)
	}
}

// retries maps the columns that the relay writes after a failure.
func (in *inference) retries() {
	own := func(c *column) bool { return in.writable(c) && !in.copied(c) }
	// A counter that starts above zero may count down.
	in.pick("retry_count", attemptsRole, func(c *column) bool { return (c.initial == "" || c.initial == "0") && own(c) })
	// Beside an entity, due_date and failure_reason are likely to be its own.
	plain := in.entity() == nil || in.machinery()
	in.pick("next_retry_at", dueRole, func(c *column) bool {
		return isTime(c) && c.sqlType != "date" && own(c) && (plain || !strings.HasPrefix(c.forms[0], "due"))
	})
	in.pick("last_error", errorRole, func(c *column) bool { return own(c) && (plain || strings.HasPrefix(c.forms[0], "last")) })
}

// receipts maps the columns that record where an event landed, so that kafka_topic is not read as its destination.
func (in *inference) receipts() {
	if in.column("kafka_offset") == nil {
		return
	}
	for _, field := range []string{"kafka_topic", "kafka_partition", "kafka_offset"} {
		in.pick(field, newRole(text|integer, fold(field), ""), func(c *column) bool {
			return c.nullable && (in.sampled == 0 || !in.filled(c) || in.column("topic") != nil)
		})
	}
}
