package copytopic

// These headers let a consumer compare a copy with the inbox's horizon. Their prefix is one that every version of
// the replay command passes on.
const (
	OriginPrefix = "postrider_origin_"
	// HeaderTime is the original record's timestamp, in RFC 3339.
	HeaderTime = OriginPrefix + "time"
	// HeaderUnapplied is "1" if the inbox took the event for new when it was copied.
	HeaderUnapplied = OriginPrefix + "unapplied"
)

// HeaderSkipped is "1" if the consumer went on with the key's later events. Its prefix lets a replay keep it.
const HeaderSkipped = OriginPrefix + "skipped"

// HeaderBackfill is "1" on a record that postrider inbox backfill has rebuilt. It comes in its key's order, before the
// position reaches it. A replay of its dead letter has no such order, and so loses the header.
const HeaderBackfill = "postrider_replay_backfill"
