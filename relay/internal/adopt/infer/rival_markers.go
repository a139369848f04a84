package infer

import (
	"context"
	"fmt"
	"regexp"
	"slices"

	"github.com/postrider/postrider/internal/base/diagnosis"
	"github.com/postrider/postrider/relay/internal/config"
	"github.com/postrider/postrider/relay/internal/source/table/mapping"
)

// The relay reads one marker, but a publisher may have several, such as one time for the rows that it sent right after
// the commit and another for those that its poller sent. This file finds pending rows that another column shows as sent.

var sentWord = regexp.MustCompile(`^(` + sentVerbs + `|processed|completed|handled|done|acked|acknowledged)$`)

// rivalMarker is how a column other than the marker may show that a row was sent.
type rivalMarker struct {
	sent     string // a condition; empty if the column shows nothing
	unsent   any    // the values of the other rows as outbox.where takes them, or nil if they are unclear
	doubtful bool   // there is a likelier reading, so a warning is enough
}

// checkOtherMarkers asks before the relay would publish rows that another column shows as sent.
func (in *inference) checkOtherMarkers(ctx context.Context, cfg *config.Loaded, b backlog) {
	if cfg.Relay.Snapshot == config.SnapshotNever {
		return
	}
	for _, c := range in.columns {
		r := in.rivalMarker(ctx, b, c)
		if r.sent == "" {
			continue
		}
		rows := and(b.pending, r.sent)
		switch n := in.countRows(ctx, rows); {
		case in.sampled == 0 && !in.used[c] && !r.doubtful && namedLikeMarker(c) && !b.filters(c):
			in.warn("%s may also mark rows as sent, but the relay will not read it; set outbox.where to skip such rows", c.name)
		case n == 0:
		case in.confirmed || r.doubtful:
			in.warn("%s will be published, for the second time if %s records publishing", rowCount(n), c.name)
		default:
			in.askFirst(fmt.Sprintf("rows that look pending may have been published: %s suggests it for %s", c.name, rowCount(n)),
				in.skipSent(b, c, r.unsent, rows), diagnosis.Say("if it does not, or to publish them again, add "+ignoreFlag(c)))
		}
	}
}

func (b backlog) filters(c *column) bool {
	return slices.ContainsFunc(b.m.Where, func(w mapping.Condition) bool { return w.Column == c.name })
}

// skipSent prefers a filter to an UPDATE, because the application may go on setting the column.
func (in *inference) skipSent(b backlog, c *column, unsent any, rows string) diagnosis.Text {
	condition := "if " + c.name + " records publishing, "
	if unsent != nil {
		return diagnosis.Say(condition + "skip those rows: add " + in.whereFlag(c, unsent))
	}
	if mark := in.mark(b); mark != "" {
		return diagnosis.Say(condition + "mark those rows as sent and repeat this command: ").SQL(fmt.Sprintf("UPDATE %s SET %s WHERE %s", in.quoted(), mark, rows))
	}
	return diagnosis.Say(condition + "remove those rows and repeat this command")
}

// rivalMarker reads c as a second marker. A column that the relay writes gets no filter, which would hide each
// row from the commands once it is sent. Nor does Postrider's own table, which a filter would turn into a mapped one.
func (in *inference) rivalMarker(ctx context.Context, b backlog, c *column) rivalMarker {
	written := slices.IndexFunc(b.m.OnSent, func(a mapping.Assignment) bool { return a.Column == c.name })
	var r rivalMarker
	switch {
	case in.ignored[c], b.m.Table.Own && in.used[c]:
	case c == b.sentAt && b.status != nil && !setOnInsert(c):
		// Without a preset, fromSentTimes has asked already.
		r = rivalMarker{sent: in.isSet(c) + " = 1", doubtful: in.presetColumns.Status == "" || in.given[stateKeys+"new"]}
	case written >= 0 && statusRole.fits(c):
		r.sent = in.oneOf(c, in.stored(c, []mapping.Value{b.m.OnSent[written].Value})...)
	case in.used[c], notMarkerRole.fits(c):
	case failedRole.fits(c), excludedRole.fits(c), abandonedRole.fits(c): // These have questions of their own.
	case c.kind == text && !isTime(c) && !in.isFlag(c) && (statusRole.fits(c) || namesDeliveryStates(c)):
		r = in.rivalStatus(ctx, c)
	case in.namesMislead(b.markers) && in.suspect(c):
		r = in.rivalValue(c)
	case namedLikeMarker(c) && (isTime(c) || in.isFlag(c)):
		r = in.rivalValue(c)
		r.doubtful = in.businessName(c) != ""
	}
	if written >= 0 || b.m.Table.Own {
		r.unsent = nil
	}
	return r
}

func namedLikeMarker(c *column) bool {
	return sentAtRole.fits(c) || sentFlagRole.fits(c) || pendingFlagRole.fits(c) ||
		!benignRole.fits(c) && slices.ContainsFunc(words(c.name), sentWord.MatchString)
}

// namesMislead reports whether the user had to point out the marker. A second one may then have any name too.
func (in *inference) namesMislead(m markers) bool {
	familiar := func(field string, c *column, roles ...role) bool {
		return c != nil && (!in.given[columnKeys+field] || slices.ContainsFunc(roles, func(r role) bool { return r.fits(c) }))
	}
	return !familiar("status", m.status, statusRole, sentFlagRole, pendingFlagRole) &&
		!familiar("sent_at", m.sentAt, sentAtRole, sendAtRole)
}

// rivalValue reads a time, a flag or a value that only some rows have, such as the broker's receipt.
func (in *inference) rivalValue(c *column) rivalMarker {
	switch flag := in.flagValues(c); {
	case isTime(c) && setOnInsert(c):
	case !isTime(c) && flag != nil && pendingFlagRole.fits(c):
		return rivalMarker{sent: in.oneOf(c, flag[0]), unsent: []any{flag[1], nil}}
	case isTime(c) || in.unset(c) != nil:
		return rivalMarker{sent: in.raised(c), unsent: in.unset(c)}
	case c.initial != "" || c.labels != nil || in.filled(c):
	case c.kind == text:
		return rivalMarker{sent: in.asText(c) + " <> ''", unsent: []any{"", nil}}
	case c.nullable:
		return rivalMarker{sent: in.ident(c) + " IS NOT NULL", unsent: []any{nil}}
	}
	return rivalMarker{}
}

// rivalStatus reads a column of status words.
func (in *inference) rivalStatus(ctx context.Context, c *column) (r rivalMarker) {
	all := in.census(ctx, markers{status: c}, nil)
	for _, value := range filter(append([]string{c.initial}, c.labels...), func(v string) bool { return v != "" }) {
		all.get(value)
	}
	var done []string
	var rest []any
	for _, s := range all {
		switch s.meaning = meaningOf(s.value); {
		case (s.meaning == sent || s.meaning == confirmed) && !tradeWord.MatchString(fold(s.value)):
			done = append(done, s.value)
		case s.value != mapping.Null:
			rest = append(rest, s.value)
		}
	}
	if done == nil {
		return r
	}
	r.sent = in.oneOf(c, done...)
	// A filter must list the value of new rows, or they would never be published.
	if all.with(waiting) != nil && len(all) < maxStates {
		r.unsent = append(rest, nil)
	}
	declined := in.setting(columnKeys+"status") == "-"
	r.doubtful = (declined || in.entity() != nil) && every(mapEach(done, fold), outcomeWord.MatchString)
	return r
}
