package postgres

import (
	"fmt"

	"github.com/postrider/postrider/relay"
)

// hasClaims reports whether the status column has a value of its own for claimed rows.
func (l *layout) hasClaims() bool {
	return l.sending != "" && l.sending != l.new && l.sending != l.failed && l.sending != l.sent && l.sending != l.dead
}

// claimed is the condition for rows claimed by any relay.
func (l *layout) claimed() string {
	if !l.hasClaims() {
		return "FALSE"
	}
	return l.status() + " = " + l.sending
}

// abandoned is the condition for an expired claim. A claim without a time, or more than the timeout in the future,
// counts as expired: it might never expire otherwise. The second upper bound covers the end of daylight saving time.
func (l *layout) abandoned() string {
	if !l.hasClaims() {
		return "FALSE"
	}
	c, timeout := l.claimColumn(), "interval '"+l.timeout+"'"
	return fmt.Sprintf("(%[1]s AND (%[2]s > %[3]s AND %[2]s <= greatest(%[4]s + %[5]s, %[3]s + 2 * %[5]s)) IS NOT TRUE)",
		l.claimed(), l.col(c, "timestamptz"), l.local(c, "(statement_timestamp() - "+timeout+")"), l.now(c), timeout)
}

// blocksOrClaimed is the condition for rows that later events of their key wait for.
func (l *layout) blocksOrClaimed() string { return "(" + l.blocks() + " OR " + l.claimed() + ")" }

// indexed restricts a condition on such rows to what the own table's retry index holds.
func (l *layout) indexed(condition string) string {
	if l.own {
		return l.col(l.cols.NextRetryAt, "timestamptz") + " IS NOT NULL AND " + condition
	}
	return condition
}

// unindexed is the condition for blocking rows of the own table that its retry index would find late or never, because
// other software wrote them. The cursor has to track these.
func (l *layout) unindexed() string {
	if !l.own || l.cols.Status == "" {
		return "FALSE"
	}
	return fmt.Sprintf("(%[1]s IS NULL AND %[2]s OR %[3]s AND %[1]s > %[4]s + interval '%[5]s' + interval '1 second')",
		l.col(l.cols.NextRetryAt, "timestamptz"), l.blocksOrClaimed(), l.claimed(), l.col(l.claimColumn(), "timestamptz"), l.timeout)
}

// pending is the condition for rows that a second read below the cursor must see: those that are unsent or block.
func (l *layout) pending() string {
	if l.cols.Status == "" {
		return "TRUE"
	}
	return "(" + l.isNew() + " OR " + l.blocksOrClaimed() + ")"
}

// stateName is the relay.State of an unsettled row.
func (l *layout) stateName() string {
	return fmt.Sprintf("CASE WHEN %s = %s THEN '%s' WHEN %s THEN '%s' WHEN %s THEN '%s' ELSE '%s' END",
		l.status(), l.dead, relay.StateDead, l.isFailed(), relay.StateFailed, l.claimed(), relay.StateSending, relay.StateNew)
}
