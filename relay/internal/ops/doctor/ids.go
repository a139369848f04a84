package doctor

import (
	"maps"
	"slices"
)

// causes describes each finding. Scripts depend on the ids: never rename one.
var causes = map[string]string{
	"database.connection":       "cannot connect to the database",
	"database.server":           "the relay cannot work through this connection",
	"database.failover":         "a database failover could lose or repeat events, or stop the relay",
	"database.long-transaction": "an open transaction hides its events and delays cleanup",
	"catalog.schemas":           "a schema of the catalog cannot be read",
	"protect.keys":              "a key file cannot be read",
	"table.open":                "the outbox table cannot be opened",
	"table.columns":             "a mapped column is missing or unreadable",
	"table.types":               "a column has an unsupported type",
	"table.privileges":          "the relay lacks a database privilege",
	"table.states":              "the status column does not fit outbox.states",
	"table.row-security":        "row security hides events or prevents marks",
	"table.dropped":             "a table with the state of events was dropped",
	"table.mode":                "the table does not support the configured mode",
	"table.cascade":             "deleting outbox rows would delete other rows",
	"table.ids":                 "rows cannot be read in insertion order",
	"table.id-range":            "inserts will fail when the ids run out",
	"table.index":               "the table lacks an index that the relay needs",
	"table.time-zone":           "the table's times may be misread",
	"table.warning":             "the table may alter or hide events",
	"log.setup":                 "the change log cannot be read",
	"log.slot":                  "an inactive replication slot retains WAL",
	"log.position":              "the relay is not following the change log",
	"log.retention":             "the server may discard the log before the relay has read it",
	"log.disk":                  "the replication slot can fill the database's disk",
	"log.upgrade":               "a major upgrade of the database needs its steps in order",
	"kafka.connection":          "cannot connect to Kafka",
	"kafka.topic":               "a topic is missing or unusable",
	"kafka.replication":         "replication puts records or availability at risk",
	"kafka.message-size":        "a topic rejects records that the relay may send",
	"kafka.compacted":           "a topic keeps only the latest event of each key",
	"kafka.acl":                 "an ACL is missing",
	"kafka.control-topic":       "the control topic does not match this outbox",
	"kafka.open-transaction":    "an open Kafka transaction hides published events from consumers",
	"kafka.consumer-client":     "a consumer's client mishandles Kafka transactions",
	"kafka.capacity":            "the outboxes count against the cluster's limits",
	"kafka.features":            "the brokers lack a required feature",
	"registry.connection":       "the schema registry does not answer, or refuses the relay",
	"registry.subject":          "a subject is missing or unusable",
	"inbox.blocked":             "a consumer's keys are blocked by failed events",
	"inbox.waiting":             "a consumer keeps waiting for an event",
	"inbox.stalled":             "a consumer group is behind",
	"inbox.unchecked":           "a group in consumers.groups cannot be checked",
	"deadletters.open":          "a consumer has given up on events",
	"inbox.paused":              "a consumer is paused",
	"inbox.offset-lost":         "Kafka has deleted records that a consumer still needs",
	"inbox.records-deleted":     "Kafka has deleted records that a consumer may not have read",
	"deadletters.expiring":      "open dead-letter records will expire soon",
	"events.stalled":            "events are not being published",
	"events.abandoned":          "events are stuck in SENDING",
	"events.failed":             "events have failed and are waiting for a retry",
	"events.dead":               "dead events need an operator",
	"events.dated-ahead":        "events that are not scheduled are dated in the future, and block their keys",
	"events.postponed":          "failed events are not due until far in the future",
	"events.unknown-status":     "rows with an unknown status are never sent",
	"duplicates.delivery":       "consumers must deduplicate",
	"duplicates.unmarked":       "published events cannot be marked and may be sent again",
	"duplicates.event-id":       "the same event id was written more than once",
	"duplicates.inbox-key":      "the inbox cannot detect duplicates",
	"order.mode":                "this configuration does not guarantee order",
	"order.unstable-key":        "events of one aggregate do not share a key",
	"order.partition-changed":   "events of one key went to different partitions",
	"order.partitioner":         "keys would move to other partitions, which can reorder their events",
	"order.id-blocks":           "row ids may not give the order of events",
	"order.hot-key":             "one key limits throughput to one lane and partition",
	"outbox.growing":            "sent rows are accumulating",
	"inbox.table":               "the inbox table is missing",
	"inbox.growing":             "inbox rows are accumulating",
}

// symptoms are listed last, because their fixes work only after a cause such as a missing topic is gone.
var symptoms = []string{"events.stalled", "events.failed", "events.dead"}

// IDs lists the finding ids in alphabetical order.
func IDs() []string { return slices.Sorted(maps.Keys(causes)) }
