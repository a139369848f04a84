package sqlstore

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/postrider/postrider/relay/internal/event"
	"github.com/postrider/postrider/relay/internal/text/redirect"
)

func (a plain) Retry(ctx context.Context, ids []string, condition, topic string) (int64, error) {
	c, attempts, more, privilege := &a.Columns, a.resetAttempts(), "", a.Updating()
	switch inColumn := a.HasOwnTopic(); {
	case topic != "" && inColumn:
		more, privilege = ", "+a.Quote(c.Topic)+" = "+a.DB().Literal(topic), a.Updating(c.Topic)
	case topic != "":
		attempts, more = "1", ", "+a.Quote(c.LastError)+" = "+a.DB().Literal(redirect.Note(topic)+": ")
	}
	set := fmt.Sprintf("%s = %s, %s = %s%s", a.Quote(c.RetryCount), attempts, a.Quote(c.NextRetryAt), a.Clock(c.NextRetryAt), more)
	return a.execute(ctx, privilege, a.update(a.States.Failed, set), ids, condition)
}

// resetAttempts is the retry count of a row that is queued again. Relays look for a redirect note only if it is not 0.
func (a plain) resetAttempts() string { return "CASE WHEN " + a.redirected() + " THEN 1 ELSE 0 END" }

func (a plain) Discard(ctx context.Context, ids []string, condition, reason string) (int64, error) {
	if !a.KeepsDiscarded() {
		return a.execute(ctx, "DELETE", "DELETE FROM "+a.Table, ids, condition)
	}
	set := a.Quote(a.Columns.LastError) + " = " + a.PrependError(DiscardedPrefix+" "+reason)
	if a.Never != "" {
		set += ", " + a.Quote(a.Columns.NextRetryAt) + " = " + a.Never
	}
	return a.execute(ctx, a.Updating(), a.update(a.States.Dead, set), ids, condition)
}

func (a plain) Requeue(ctx context.Context, ids []string, condition string, addHeader bool) (int64, error) {
	c, attempts, privilege := &a.Columns, a.resetAttempts(), a.Updating()
	if a.States.Failed == a.States.New {
		attempts = "1" // only the count distinguishes the two states
	}
	set := fmt.Sprintf("%s = %s, %s = %s", a.Quote(c.RetryCount), attempts, a.Quote(c.NextRetryAt), a.Clock(c.NextRetryAt))
	var args []any
	if addHeader && c.Headers != "" {
		rows, err := a.Query(ctx, fmt.Sprintf("SELECT %s, %s FROM %s WHERE %s", a.Row, a.Text(c.Headers), a.Table, a.Admin.RowIn(ids)))
		if err != nil {
			return 0, err
		}
		var cases []string
		for _, r := range rows {
			if text, changed := withReplayHeader(r[1].String); changed {
				cases = append(cases, "WHEN "+r[0].String+" THEN "+a.binder(&args)(text))
			}
		}
		if len(cases) > 0 {
			privilege = a.Updating(c.Headers)
			set += fmt.Sprintf(", %s = CASE %s %s ELSE %[1]s END", a.Quote(c.Headers), a.Row, strings.Join(cases, " "))
		}
	}
	return a.execute(ctx, privilege, a.update(a.States.Failed, set), ids, condition, args...)
}

// withReplayHeader edits the JSON as text, which preserves the order and spelling of the other headers.
func withReplayHeader(text string) (string, bool) {
	const member = `"` + event.ReplayHeader + `":"true"}`
	headers, err := event.DecodeHeaders([]byte(text))
	switch {
	case err != nil, slices.ContainsFunc(headers, func(h event.Header) bool { return h.Name == event.ReplayHeader }):
		return text, false
	case len(headers) == 0:
		return "{" + member, true
	}
	return text[:strings.LastIndexByte(text, '}')] + "," + member, true
}

func (a plain) update(status, set string) string {
	if c := a.Columns.UpdatedAt; c != "" {
		set += ", " + a.Quote(c) + " = " + a.Clock(c)
	}
	set = a.Quote(a.Columns.Status) + " = " + status + ", " + set
	if a.ExtraSet != nil {
		set = a.ExtraSet(set)
	}
	return "UPDATE " + a.Table + " SET " + set
}

func (a plain) DeadBefore(_ time.Time, rowIsOld string) string {
	unblocked := a.is(event.StateDead, event.StateDiscarded)
	if !a.SkipDead {
		unblocked += " AND (" + a.is(event.StateDiscarded) + " OR " + a.Key + " IS NULL)"
	}
	return unblocked + " AND " + rowIsOld
}

func (a plain) Delete(ids []string, condition string) (string, []any) {
	return a.DB().DeleteIDs(a.Table, a.Row, ids, condition)
}
