package infer

import (
	"context"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/postrider/postrider/outbox"
	"github.com/postrider/postrider/relay/config"
)

// backlogSpan is the longest period over which rows are taken for a backlog rather than for history.
const backlogSpan = 24 * time.Hour

var (
	positionTable = regexp.MustCompile(`(?i)offset|checkpoint|cursor|bookmark|watermark|progression|tracker|token_?entry|(outbox|relay|consumer|reader)_?position`)
	queueTable    = regexp.MustCompile(`(?i)out_?box|outgoing|outbound|queue|pending|unsent|messenger|jobs`)
	stateShape    = regexp.MustCompile(`^([\pL_ ]{1,20}|\d)$`)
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
func (in *inference) unmarked(ctx context.Context, order []*column) {
	if in.has("relay.after_send") {
		return
	}
	const (
		orDelete = "if every row is unsent and may be deleted once published, add --set relay.after_send=delete"
		orTail   = "to read the change log and keep the rows, add --set relay.after_send=leave and --set relay.snapshot=initial (publish the existing rows) or never"
	)
	if suspects := in.free(in.mayMark); len(suspects) > 0 {
		in.ask("no column is known to mark rows as sent, but "+strings.Join(names(suspects), " or ")+" might",
			"if one does, add --set outbox.columns.status=COLUMN or --set outbox.columns.sent_at=COLUMN", orDelete)
		return
	}
	remedies, tailable := []string{orDelete}, in.dialect != outbox.SQLite
	if tailable {
		remedies = append(remedies, orTail)
	}
	switch history := in.history(ctx); {
	case history != "":
		in.ask("has no sent marker and may hold rows that were already published: "+history, remedies...)
	case tailable && order == nil && !in.has("outbox.order_by"):
		in.set("relay.after_send", config.AfterSendLeave, "there is no sent marker, and only the change log has the order of the rows")
	case tailable && slices.ContainsFunc(in.columns, func(c *column) bool { return c.sqlType == "xid8" }):
		in.set("relay.after_send", config.AfterSendLeave, "there is no sent marker, and the transaction id suggests readers that expect the rows to stay")
	case !queueTable.MatchString(in.Table) && in.mapped("retry_count") == nil && !in.has(columnKeys+"topic"):
		in.ask("has no sent marker, and nothing shows whether it is a queue or a permanent log", remedies...)
	default:
		in.set("relay.after_send", "delete", "a queue: there is no sent marker and no sign of history or of another reader")
		in.warn("every row will be published and then DELETED; if rows must stay or were already published, use relay.after_send: leave")
	}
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

// history returns a reason to think that rows stay in the table after they are published, or "".
func (in *inference) history(ctx context.Context) string {
	if readers := in.describe(ctx, in.catalog().readers); len(readers) > 0 {
		return "it can be read through " + readers[0]
	}
	if i := slices.IndexFunc(in.siblings, positionTable.MatchString); i >= 0 {
		return "table " + in.siblings[i] + " may hold a reader's position"
	}
	for _, c := range in.columns {
		if c != in.mapped("created_at") && !createdRole.fits(c) || len(c.values) == 0 {
			continue
		}
		first, last := parseTime(slices.Min(c.values)), parseTime(slices.Max(c.values))
		if last.Sub(first) > backlogSpan {
			return fmt.Sprintf("its rows date from %s to %s", first.Format(time.DateOnly), last.Format(time.DateOnly))
		}
	}
	return ""
}

// parseTime reads a time to the second, ignoring its zone. An epoch in any unit starts with its ten digits of seconds.
func parseTime(value string) time.Time {
	if seconds, err := strconv.ParseInt(value[:min(len(value), 10)], 10, 64); err == nil {
		return time.Unix(seconds, 0).UTC()
	}
	t, _ := time.Parse(time.DateTime, strings.Replace(value[:min(len(value), len(time.DateTime))], "T", " ", 1))
	return t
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
		in.ask("its rows may already have been published: "+history, "add --set relay.snapshot=initial to publish them, or --set relay.snapshot=never to skip them")
		return
	}
	in.set("relay.snapshot", config.SnapshotInitial, "no publication, replication slot or offsets table shows an earlier reader")
	in.warn("the first start publishes every existing row; if they were already published, set relay.snapshot: never")
}
