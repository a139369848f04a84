package config

import (
	"fmt"
	"slices"
	"strings"
	"unicode"

	"github.com/postrider/postrider/internal/base/diagnosis"
	"github.com/postrider/postrider/relay/internal/event"
	"github.com/postrider/postrider/relay/internal/source/table/mapping"
)

// columns checks the keys that name columns.
func (c *checker) columns() {
	for _, p := range mapping.Check(c.Table()) {
		c.bad(p.Thing, p.Reason, nil)
	}
	users := map[string]string{}
	for _, logical := range mapping.Logical(&c.Outbox.Columns) {
		name, column := logical.Name, *logical.Column
		path := "outbox.columns." + name
		if column == "" {
			if slices.Contains([]string{"id", "event_id", "payload"}, name) {
				c.bad(path, "is required", diagnosis.Say("set it to the column's name"))
			}
			continue
		}
		if other := users[column]; other != "" && (written(name) || written(other)) {
			c.bad(path, fmt.Sprintf("is the same column as outbox.columns.%s, and the relay writes to it", other), diagnosis.Say("use another column, or - for none"))
		}
		users[column] = name
	}
	if prefix := c.Outbox.EventIDPrefix; len(prefix) > 100 || strings.ContainsFunc(prefix, func(r rune) bool { return !unicode.IsPrint(r) }) {
		c.bad("outbox.event_id_prefix", "is longer than 100 bytes or contains control characters", diagnosis.Say(`use a short name such as "billing-"`))
	}
	if c.Outbox.OnSent != nil && c.Relay.AfterSend != "mark" {
		c.bad("outbox.on_sent", "applies only to relay.after_send: mark", diagnosis.Say("remove it"))
	}
}

// written reports whether the relay writes to the logical column.
func written(column string) bool {
	switch column {
	case "status", "retry_count", "next_retry_at", "last_error", "updated_at", "sent_at",
		"kafka_topic", "kafka_partition", "kafka_offset":
		return true
	}
	return false
}

// states checks the values of the status column.
func (c *checker) states() {
	if c.Outbox.Columns.Status == "" {
		return
	}
	s := c.Outbox.States
	users := map[mapping.Value]string{}
	for _, state := range []struct{ name, list string }{
		{"new", s.New}, {"sending", s.Sending}, {"sent", s.Sent}, {"failed", s.Failed}, {"dead", s.Dead},
	} {
		path, values := "outbox.states."+state.name, mapping.Single(state.list)
		if state.name == "new" {
			values = mapping.Pending(s)
		}
		switch {
		case values == nil && state.name == "new":
			c.bad(path, "is required for a table with a status column", diagnosis.Say("set it to the status of pending rows; for SQL NULL, use [null]"))
		case values == nil && state.name == "sent" && c.Relay.AfterSend == "mark":
			c.bad(path, "is required for a table with a status column", diagnosis.Say("set it to the status value that the table uses"))
		case strings.Contains(state.list, ",") && state.name != "new":
			c.Notices = append(c.Notices, path+" is one value that contains a comma; only outbox.states.new can list several")
		}
		for _, value := range values {
			switch other := users[value]; {
			case other == "":
				users[value] = state.name
			case other != state.name && (other != "new" || state.name != "failed"):
				c.bad(path, "has the same value as outbox.states."+other, diagnosis.Say("use distinct values; only failed may equal new"))
			}
		}
	}
}

// claims checks that the table supports relay.claim and relay.after_send.
func (c *checker) claims() {
	t := c.Outbox.Columns
	// A sent time inherited from a preset that has a status may not be filled in for older rows.
	sentTime := t.SentAt != "" && (c.Origin("outbox.columns.sent_at").given() || t.RetryCount == "" && t.NextRetryAt == "")
	if t.Status == "" && c.Relay.AfterSend == "mark" && !sentTime {
		c.bad("relay.after_send", "cannot mark rows as sent without a status column or a sent time",
			diagnosis.Say("set outbox.columns.status or outbox.columns.sent_at, or, only if no row in the table has been published yet, use after_send: delete, which publishes and deletes every row"))
	}
	switch {
	case c.Relay.Claim != event.ClaimRows:
	case t.Status == "":
		c.bad("relay.claim", "claim: rows needs a status column", diagnosis.Say("use claim: lanes, or set outbox.columns.status"))
	case c.Outbox.States.Sending == "":
		c.bad("relay.claim", "claim: rows needs outbox.states.sending", diagnosis.Say("set it, or use claim: lanes"))
	case t.UpdatedAt == "" && t.NextRetryAt == "":
		c.bad("relay.claim", "claim: rows needs outbox.columns.updated_at or next_retry_at to detect abandoned claims", diagnosis.Say("set one of them, or use claim: lanes"))
	}
}
