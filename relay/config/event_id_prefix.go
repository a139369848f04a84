package config

import "fmt"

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
