package position

// Age says how a group's rows compare with those that a member has read before.
type Age int

// The ages.
const (
	Current Age = iota
	Older
	Emptied // The member has seen positions, and none of them is left.
)

// AgeOf compares two readings. While the group has members, nothing but a restore lowers or removes a row.
func AgeOf(before, now map[Row]int64) Age {
	had, has, older := false, false, false
	for row := range now {
		has = has || row != SinceRow
	}
	for row, offset := range before {
		if row != SinceRow {
			current, found := now[row]
			had, older = true, older || !found || current < offset
		}
	}
	since, known := before[SinceRow]
	switch {
	case had && (!has || older && known && now[SinceRow] > since): // Another member may have begun to fill the tables again.
		return Emptied
	case older:
		return Older
	}
	return Current
}

// Findings are what a checkpoint learns before it writes.
type Findings struct {
	SameServer, SameDatabase, SameTable bool
	Positions                           Age
	KeyWaits                            bool // A key is being retried, so the position is behind effects that a restore would undo.
}

// Verdict is what a member does about its Findings.
type Verdict string

// The verdicts.
const (
	GoOn   Verdict = "go-on"
	GoBack Verdict = "go-back" // No position rises, and each partition is read again from its row.
	Stop   Verdict = "stop"    // Other tables may yet be replaced, so nothing may be applied until a restart.
)

// Judge tells a failover, and a test that empties its tables, from a dump that is being loaded.
func Judge(f Findings) Verdict {
	switch {
	case f.Positions == Emptied && f.SameServer && f.SameDatabase: // A test's fixture keeps its database.
		return GoOn
	case f.Positions == Emptied, f.SameServer && !f.SameTable && (f.Positions == Older || f.KeyWaits):
		return Stop
	case f.SameServer && f.SameTable && f.Positions == Current:
		return GoOn
	}
	return GoBack
}
