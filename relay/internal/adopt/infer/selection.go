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

// maxTargets bounds the values that a question lists.
const maxTargets = 10

var (
	// systemName matches a folded value that names a way of delivery.
	systemName = regexp.MustCompile(`^(aws|amazon|apache|azure|gcp|google)?(kafka|sns|sqs|rabbit(mq)?|amqp|nats|pubsub|pulsar|kinesis|eventbridge|eventhubs?|servicebus|` +
		`rocketmq|activemq|jms|mqtt|redis|webhooks?|https?|grpc|celery|sidekiq|elasticsearch)(event|message|publish|topic|queue)?$`)
	// contactName matches ways of delivery that are also common names of topics and events.
	contactName = regexp.MustCompile(`^(e?mail|sms|push|slack)$`)
	urlScheme   = regexp.MustCompile(`^(\w+)://`)
	withdrawal  = regexp.MustCompile(`delet|remov|cancel|block|abandon|discard`)
)

// selection decides which rows are the relay's. It adds to the conditions that the user gave.
func (in *inference) selection(ctx context.Context) {
	given, _ := in.setting("outbox.where").(map[string]any)
	if in.askListener(ctx) || in.has("outbox.where") && len(given) == 0 {
		return
	}
	where := map[string]any{}
	for _, c := range in.columns {
		if in.ignored[c] || slices.ContainsFunc(slices.Collect(maps.Keys(given)), func(name string) bool { return in.column(name) == c }) {
			continue
		}
		if values := in.exclusion(ctx, c); values != nil {
			where[c.name] = values
		} else if value := in.target(ctx, c); value != "" {
			where[c.name] = value
		}
	}
	if len(where) == 0 {
		return
	}
	evidence := "by the names and values of " + strings.Join(slices.Sorted(maps.Keys(where)), ", ") + ", the other rows are withdrawn or not for Kafka"
	maps.Copy(where, given)
	in.Settings = append(filter(in.Settings, func(s Setting) bool { return s.Key != "outbox.where" }), Setting{"outbox.where", where, evidence})
}

// askListener asks which of Spring Modulith's listeners the relay replaces, unless the user has said. Even the only one that has
// rows may not be Kafka's.
func (in *inference) askListener(ctx context.Context) bool {
	if _, m, err := in.resolve(true); err != nil || !mapping.CatalogOf(in.Table, names(in.columns)).IsModulith() || !mapping.IgnoresListeners(m.Table) {
		return false
	}
	c := in.column(mapping.ListenerColumn)
	seen := in.list(ctx, fmt.Sprintf("SELECT DISTINCT %s FROM %s ORDER BY 1 LIMIT %d", in.statusText(c), in.quoted(), maxTargets))
	in.askFirst(mapping.ListenersCause+" ("+c.name+": "+cmp.Or(strings.Join(seen, ", "), "no rows")+")",
		diagnosis.Say("add "+in.whereFlag(c, []any{"VALUE"})+", naming the listener that sends events to Kafka"))
	return true
}

// unset returns the values of a time or flag that is not set, as outbox.where takes them, or nil if they are unclear.
func (in *inference) unset(c *column) any {
	switch flag := in.flagValues(c); {
	case isTime(c) && c.nullable && c.initial == "" && !slices.ContainsFunc(c.values, zeroTime.MatchString):
		return []any{nil}
	case isTime(c) && c.kind == integer && c.initial == "0":
		return []any{"0", nil}
	case isTime(c) || flag == nil || in.initial(c) == flag[1]:
		return nil
	case c.nullable:
		return []any{flag[0], nil}
	default:
		return flag[0]
	}
}

// raised is the condition that a time or flag is set. The column must have unset values.
func (in *inference) raised(c *column) string {
	if isTime(c) {
		return in.isSet(c) + " = 1"
	}
	return in.oneOf(c, in.flagValues(c)[1])
}

// exclusion returns the values of c in rows that the application has not withdrawn, or nil if c does not say that.
func (in *inference) exclusion(ctx context.Context, c *column) any {
	if in.used[c] || !excludedRole.fits(c) && (!abandonedRole.fits(c) || !isTime(c)) {
		return nil
	}
	kept := in.unset(c)
	if kept == nil {
		in.warn("%s may mark rows as deleted, but its values are unclear, so they will be published; set outbox.where to skip them", c.name)
		return nil
	}
	// The column may instead say what the event is: that an order was canceled.
	stem := withdrawal.FindString(c.forms[0])
	describes := in.copied(c) || in.mentioned(c, func(v string) string {
		if v == "" || zeroTime.MatchString(v) || !isTime(c) && v == in.flagValues(c)[0] {
			return ""
		}
		return stem
	})
	marked := in.mapped("status") != nil || in.mapped("sent_at") != nil
	if !describes && marked && (stem != "cancel" || in.entity() == nil) {
		return kept
	}
	if n := in.countRows(ctx, in.raised(c)); n > 0 || marked {
		in.askFirst(fmt.Sprintf("%s (set in %s) may withdraw an event, or be part of what the event reports", c.name, rowCount(n)),
			diagnosis.Say("to never publish such rows, add "+in.whereFlag(c, kept)), diagnosis.Say("to publish them, add "+ignoreFlag(c)))
	}
	return nil
}

// target asks which rows belong in Kafka if c assigns them to several queues, listeners or systems.
// It returns the value to select if c names a system and has held only Kafka.
func (in *inference) target(ctx context.Context, c *column) string {
	topic := c == in.mapped("topic") || in.value(columnKeys+"topic") == "last_segment("+c.name+")"
	named := !in.used[c] && (transportRole.fits(c) || consumerRole.fits(c) && (!c.nullable || in.filled(c))) ||
		topic && queueRole.fits(c) || in.value("outbox.preset") == "cap" && c.forms[0] == "version"
	hinted := (!in.used[c] || topic || c == in.mapped("event_type")) && c.kind == text && slices.ContainsFunc(slices.Concat(c.values, c.labels), func(v string) bool {
		return len(v) < 40 && (systemName.MatchString(fold(v)) || topic && !topicRole.fits(c) && contactName.MatchString(fold(v))) || topic && urlScheme.MatchString(v)
	})
	if !named && !hinted || topic && (in.given[columnKeys+"topic"] || strings.Contains(c.forms[0], "topic")) {
		return ""
	}
	stored := in.list(ctx, fmt.Sprintf("SELECT DISTINCT %s FROM %s ORDER BY 1 LIMIT %d", in.statusText(c), in.quoted(), maxStates))
	values := distinct(slices.Concat(stored, c.labels))
	kafka := filter(values, func(v string) bool { return strings.Contains(strings.ToLower(v), "kafka") })
	switch {
	case topic && slices.ContainsFunc(values, urlScheme.MatchString):
		if len(distinct(mapEach(filter(values, urlScheme.MatchString), urlScheme.FindString))) == 1 {
			return ""
		}
	case len(values) == 1 && kafka != nil && named && !topic && transportRole.fits(c):
		return values[0]
	case len(values) < 2 && (!named || !hinted || kafka != nil):
		if named && !topic {
			in.warn("rows of every %s will be published; set outbox.where before another consumer uses the table", c.name)
		}
		return ""
	case !named && !topic && kafka == nil: // such as a source column that holds http and grpc
		return ""
	}
	in.askTargets(c, values, kafka, topic)
	return ""
}

func (in *inference) askTargets(c *column, values, kafka []string, topic bool) {
	shown := mapEach(values[:min(len(values), maxTargets)], func(v string) string { return fmt.Sprintf("%.100s", v) })
	if len(values) > maxTargets {
		shown = append(shown, "...")
	}
	chosen := []any{"VALUE"}
	if kafka != nil {
		chosen = mapEach(kafka, func(v string) any { return v })
	}
	all := "to publish every row, so that no other system gets any, add " + ignoreFlag(c)
	if topic {
		all = "to publish every row to the topic that it names, add " + setFlag(columnKeys+"topic", in.value(columnKeys+"topic"))
	}
	some := "to publish only some, add " + in.whereFlag(c, chosen) + ", listing the values that belong in Kafka"
	if slices.Contains(values, mapping.Null) {
		some += " (null for NULL)"
	}
	in.askFirst(fmt.Sprintf("may hold rows for other systems or consumers (%s: %s)", c.name, strings.Join(shown, ", ")), diagnosis.Say(some), diagnosis.Say(all))
}
