package infer

import (
	"context"
	"regexp"
	"slices"
	"strings"

	"github.com/postrider/postrider/internal/base/diagnosis"
	"github.com/postrider/postrider/outbox"
	"github.com/postrider/postrider/relay/internal/config"
)

var (
	positionTable = regexp.MustCompile(`(?i)offset|checkpoint|cursor|bookmark|watermark|progression|tracker|token_?entry|(outbox|relay|consumer|reader)_?position`)
	// positionColumn matches a folded name such as last_id or last_published_seq.
	positionColumn = regexp.MustCompile(`^(last|max|current)(outbox|event|message|msg|read|seen|` + sentVerbs + `|processed)*(id|seq|sequence|position|offset|lsn)$|^(high)?watermark$`)
	stateShape     = regexp.MustCompile(`^([\pL_ ]{1,20}|\d)$`)
	// notMarkerRole matches instructions to the publisher and traces of its attempts. Unsent rows have them too, so
	// to skip rows by one would lose events.
	notMarkerRole = newRole(temporal|boolean, `(`+sendVerbs+`)(immediately|now|later|async) re(send|publish) scheduled?after sampled timessent `+
		timeNames(`(`+sendVerbs+`)?start(ed)?`), "")
	// benignRole matches columns that are known not to record delivery.
	benignRole = newRole(integer|boolean|text, `.*(id|key|type|version|partition|bucket|shard|priority|size|length|seq|sequence|attempts|retries|count|lock|locked|compressed|encrypted|source|tenant|by|address|context|traceparent|tracestate)(no|number)?`, "")
)

func (in *inference) logOnly() bool {
	if in.has("relay.after_send") {
		return in.value("relay.after_send") == config.AfterSendLeave
	}
	return in.value("outbox.preset") == debezium
}

// unmarked decides about a table with no sent marker. It is either a queue, whose publisher deletes rows, or a log.
// Nothing in the table proves it to be a queue, so deletion is always the user's choice.
func (in *inference) unmarked(ctx context.Context, order []*column) {
	if in.has("relay.after_send") {
		return
	}
	if suspects := in.free(in.suspect); suspects != nil {
		if likely := filter(suspects, func(c *column) bool { return !notMarkerRole.fits(c) }); likely != nil {
			suspects = likely
		}
		in.askFirst("no column is known to mark rows as sent, but "+strings.Join(names(suspects), " or ")+" might",
			append([]diagnosis.Text{diagnosis.Say("if one does, add --set outbox.columns.status=COLUMN or --set outbox.columns.sent_at=COLUMN")}, prose(in.unmarkedChoices())...)...)
		return
	}
	switch history, tailable := in.history(ctx), in.dialect != outbox.SQLite; {
	case history != "":
		in.ask("has no sent marker and may hold rows that were already published: "+history, prose(in.unmarkedChoices())...)
	case tailable && order == nil && !in.has("outbox.order_by"):
		in.set("relay.after_send", config.AfterSendLeave, "there is no sent marker, and only the change log has the order of the rows")
	case tailable && slices.ContainsFunc(in.columns, func(c *column) bool { return c.sqlType == "xid8" }):
		in.set("relay.after_send", config.AfterSendLeave, "there is no sent marker, and the transaction id suggests readers that expect the rows to stay")
	default:
		in.ask("has no sent marker, and nothing shows whether it is a queue or a permanent log", prose(in.unmarkedChoices())...)
	}
}

// suspect reports whether c is to be named as a possible marker.
func (in *inference) suspect(c *column) bool {
	return in.mayMark(c) && !transportRole.fits(c) && (!in.has(columnKeys+"status") || !statusRole.fits(c))
}

// mayMark reports whether an unrecognized column has the shape of a sent marker.
func (in *inference) mayMark(c *column) bool {
	switch {
	case c.serial || slices.Contains(slices.Concat(in.keys...), c):
		return false
	case isTime(c) && !benignRole.fits(c):
		return sentAtRole.fits(c) || sendAtRole.fits(c) || !setOnInsert(c) && !unrelatedTimeRole.fits(c) && !dueRole.fits(c)
	case benignRole.fits(c):
		return false
	case c.labels != nil, len(c.values) > 0 && !in.filled(c) && !holdsJSON(c):
		return true
	case c.kind == text:
		values := distinct(c.values)
		return len(values) > 1 && len(values) < 8 && every(values, stateShape.MatchString) ||
			len(values) == 1 && (len(values[0]) == 1 || meaningOf(values[0]) != unknown)
	}
	return c.kind == boolean || c.kind == integer && every(c.values, func(v string) bool { return len(v) <= 2 })
}

// reader returns a sign that something reads the table without marking its rows, or "".
func (in *inference) reader(ctx context.Context) string {
	if readers := in.describe(ctx, in.catalog().readers); len(readers) > 0 {
		return "it can be read through " + readers[0]
	}
	found := filter(in.siblings, positionTable.MatchString)
	for _, row := range in.query(ctx, in.catalog().neighbors, in.schema, in.name) {
		if positionColumn.MatchString(fold(row[1])) {
			found = append(found, row[0])
		}
	}
	// An inbox holds positions in Kafka, and Postrider's own cursor only speeds up polling.
	unrelated := func(name string) bool {
		return slices.Contains(words(name), "inbox") || name == "outbox_cursor" && slices.Contains(in.siblings, "postrider_schema")
	}
	if found = slices.DeleteFunc(found, unrelated); len(found) > 0 {
		return "table " + found[0] + " may hold a reader's position"
	}
	return ""
}

// history returns a reason to think that rows stay in the table after they are published, or "".
func (in *inference) history(ctx context.Context) string {
	if reader := in.reader(ctx); reader != "" {
		return reader
	}
	if clock := in.clock(); clock != nil {
		if p := in.period(ctx, clock, anyRow); p.last.Sub(p.first) > backlogSpan {
			return "its rows date " + p.String()
		}
	} else if n := in.countRows(ctx, anyRow); n >= backlogRows {
		return "it has " + rowCount(n)
	}
	return ""
}

// snapshot decides whether log-only mode publishes the rows that exist already.
func (in *inference) snapshot(ctx context.Context) {
	if !in.logOnly() {
		return
	}
	in.set("relay.source", config.SourceTail, "after_send: leave reads the change log")
	if in.has("relay.snapshot") || in.sampled == 0 {
		return
	}
	if in.mapped("status") != nil || in.mapped("sent_at") != nil {
		in.set("relay.snapshot", config.SnapshotInitial, "publishes the existing rows that are not marked as sent")
		return
	}
	history := in.history(ctx)
	if history == "" && in.dialect != outbox.Postgres {
		history = "the server keeps no record of who has read its binlog"
	}
	if history != "" {
		in.ask("its rows may already have been published: "+history,
			diagnosis.Say("to publish only rows written from now on, add --set relay.snapshot=never"),
			diagnosis.Say("to publish the existing rows too, even if they were published before, add --set relay.snapshot=initial"))
		return
	}
	in.set("relay.snapshot", config.SnapshotInitial, "no publication, replication slot or offsets table shows an earlier reader")
	in.warn("the first start publishes every existing row; if they were already published, set relay.snapshot: never")
}
