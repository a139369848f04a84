package consumer

// Headers of a dead letter, and of an event in a retry topic, beside the event's own. Numbers are
// decimal, times RFC 3339 in UTC by the consumer's clock.
const (
	HeaderGroup     = "postrider_dead_group"     // the consumer group
	HeaderTopic     = "postrider_dead_topic"     // where the event was first read
	HeaderPartition = "postrider_dead_partition" // of that topic
	HeaderOffset    = "postrider_dead_offset"    // of that partition
	HeaderClass     = "postrider_dead_class"     // a Class
	HeaderReason    = "postrider_dead_reason"    // the last error, at most 1 KiB
	HeaderAttempts  = "postrider_dead_attempts"  // how often the handler was tried
	HeaderFirst     = "postrider_dead_first"     // when it first failed
	HeaderLast      = "postrider_dead_last"      // when it last failed
	HeaderEventID   = "postrider_dead_event_id"  // its id in Options.ParkedTable
)

// Headers that say who replayed or discarded a dead letter, when, and which one. They are on the records of the group's
// replay topic. An event with HeaderReplayDiscard stops blocking its key without being handled.
const (
	HeaderReplayBy      = "postrider_replay_by"
	HeaderReplayAt      = "postrider_replay_at"
	HeaderReplayOf      = "postrider_replay_of"
	HeaderReplayDiscard = "postrider_replay_discard" // "1"
	// HeaderReplayRelease, beside HeaderReplayDiscard, gives up on the key's parked events before HeaderOffset.
	HeaderReplayRelease = "postrider_replay_release" // "1"
)

// deadPrefix begins the names of a letter's headers: a newer set replaces an older one.
const deadPrefix = "postrider_dead_"
