package relay

import "github.com/postrider/postrider/relay/internal/engine/gate"

// This file connects the store to the gate, which decides what blocks a key. The gate cannot import this package, so it
// has its own types for rows, and the functions at the end convert between the two.

// snapshot tells a Fetch which rows to skip, and which keys are blocked or have reopened.
func (p *poller) snapshot(f *Fetch) gate.Snapshot {
	s := p.gate.Snapshot(f.HeadsOnly)
	if s.Version != p.blockedVersion {
		p.blocked, p.blockedVersion = appendBlocked(make([]Blocked, 0, len(s.Blocked)), s.Blocked), s.Version
	}
	f.Busy, f.Blocked, f.Reopened = convertRows[RowID](s.Skip), p.blocked, appendBlocked(nil, s.Reopened)
	return s
}

func appendBlocked(to []Blocked, keys []gate.KeyRow) []Blocked {
	for _, k := range keys {
		to = append(to, Blocked{Key: k.Key, Head: RowID(k.Row)})
	}
	return to
}

func convertRows[To, From ~string](rows []From) []To {
	converted := make([]To, len(rows))
	for i, row := range rows {
		converted[i] = To(row)
	}
	return converted
}

// blockingRows leaves out rows without a key, which block nothing.
func blockingRows(ds []Doubt) []gate.BlockingRow {
	var rows []gate.BlockingRow
	for _, d := range ds {
		if !d.Keyless {
			rows = append(rows, gate.BlockingRow{Row: gate.RowID(d.Row), Key: d.Key, State: gate.State(d.State)})
		}
	}
	return rows
}

// prepareForGate fills in the gate's view of events that were just read, and returns those views.
func prepareForGate(evs []*Event) []*gate.Event {
	views := make([]*gate.Event, len(evs))
	for i, e := range evs {
		e.order = gate.Event{
			Row: gate.RowID(e.Row), Key: e.Key, State: gate.State(e.State),
			ID: e.ID, Tag: e.Tag, Claimed: e.Claim != "",
		}
		views[i] = &e.order
	}
	return views
}
