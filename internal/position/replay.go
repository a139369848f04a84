package position

// Replay describes a record of the replay topic.
type Replay struct {
	HasKey, HasRow   bool // The row is the parked one.
	Skipped, Discard bool
	Backfilled       bool  // It fills a gap, at which the position waits for it.
	Offset           int64 // That of its original.
	Position, LogEnd int64 // Those of the original's partition. Either can be None.
}

// Waits reports whether the replay could overtake earlier events of its key, because this database has yet to read as far as
// its original. That is so after a restore to before the event was parked.
func (r Replay) Waits() bool {
	return r.HasKey && !r.HasRow && !r.Skipped && !r.Discard && !r.Backfilled && r.Position <= r.Offset && r.Offset < r.LogEnd
}
