package config

import (
	"github.com/postrider/postrider/internal/base/diagnosis"
	"github.com/postrider/postrider/relay/internal/event"
)

// Values of relay.source, relay.after_send and relay.snapshot that concern the database's change log.
const (
	SourceTail      = "tail"
	AfterSendLeave  = "leave"
	SnapshotInitial = "initial"
	SnapshotNever   = "never"
)

// LogOnly reports whether events are published from the change log, without writing to the outbox table.
func (c *Config) LogOnly() bool { return c.Relay.AfterSend == AfterSendLeave }

// source checks where events are read from and what becomes of their rows.
func (c *checker) source() {
	r := &c.Relay
	c.choice("relay.source", r.Source, []string{"poll", SourceTail})
	c.choice("relay.after_send", r.AfterSend, []string{"mark", "delete", AfterSendLeave})
	if u, err := parseDatabaseURL(c.Database.URL.Reveal()); err == nil && u.Scheme == "sqlite" && r.Source == SourceTail {
		c.bad("relay.source", "SQLite has no change log to tail", diagnosis.Say("use source: poll"))
	}
	if c.LogOnly() && r.Source == "poll" {
		c.bad("relay.after_send", "leave requires relay.source: tail, because polling cannot tell which rows were published",
			diagnosis.Say("set relay.source: tail, or use after_send: mark"))
	}
	if c.LogOnly() && (r.Claim != event.ClaimLanes || r.Delivery != ExactlyOnce) {
		c.bad("relay.after_send", "leave requires relay.claim: lanes and relay.delivery: exactly-once, because the log position is committed in Kafka transactions",
			diagnosis.Say("use those settings, or after_send: mark"))
	}
	if r.Snapshot == "" {
		return
	}
	c.choice("relay.snapshot", r.Snapshot, []string{SnapshotInitial, SnapshotNever})
	if !c.LogOnly() {
		c.bad("relay.snapshot", "applies only to after_send: leave; the other modes publish every unsent row", diagnosis.Say("remove it"))
	}
}
