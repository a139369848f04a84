package config

import (
	"fmt"
	"strings"
)

// noPrefix keeps numeric event ids as they are. An empty value is no such choice, because it is also the default.
const noPrefix = "none"

// ChoosesIDPrefix reports whether outbox.event_id_prefix is set, even if to none.
func (c *Config) ChoosesIDPrefix() bool { return c.prefixSet || c.Outbox.EventIDPrefix != "" }

func (l *Loaded) readPrefix() {
	if l.prefixSet = strings.EqualFold(l.Outbox.EventIDPrefix, noPrefix); l.prefixSet {
		l.Outbox.EventIDPrefix = ""
	}
}

const sharedPrefixRisk = "where the ids are numbers, a consumer of several outboxes discards events as duplicates"

// sharedPrefixes warns of each outbox.event_id_prefix that two listed outboxes have.
func sharedPrefixes(entries []OutboxEntry) (notices []string) {
	first := map[string]string{}
	for _, e := range entries {
		switch prefix := e.Outbox.EventIDPrefix; {
		case prefix == "" || e.Discover != Discover{}:
		case first[prefix] == "":
			first[prefix] = e.Label
		default:
			notices = append(notices, fmt.Sprintf("warning: %s and %s have the same outbox.event_id_prefix; %s", first[prefix], e.Label, sharedPrefixRisk))
		}
	}
	return notices
}

// tenantPrefix checks the prefix of a discovering entry, given the settings of another tenant.
func (c *checker) tenantPrefix(other *Config) {
	if c.Outbox.EventIDPrefix != "" && c.Outbox.EventIDPrefix == other.Outbox.EventIDPrefix {
		c.Notices = append(c.Notices, fmt.Sprintf("warning: %s: outbox.event_id_prefix is the same for every tenant; %s; put ${tenant} in it",
			c.Origin("outbox.event_id_prefix"), sharedPrefixRisk))
	}
}
