package lineage

import (
	"context"

	"github.com/postrider/postrider/relay/internal/event"
	"github.com/postrider/postrider/relay/internal/source/db/position"
)

// Search says whether to look for the table's unsent events in their topics, and what to do with those that are there.
//
// A restored backup shows events as unsent that were published after it was taken. So does a table in which an operator has
// set rows back to resend them, and a test database that was filled again. A wrong mark would lose an event, so rows are
// marked only if the table can tell these cases apart, or an operator has confirmed the restore.
type Search int

// The kinds of search.
const (
	NoSearch      Search = iota
	NameRepeats          // The events are published again, with a warning.
	MarkProven           // Rows are marked if they have a creation time and no receipt.
	MarkConfirmed        // Rows are marked unless they show a replay.
)

func (s *Site) chooseSearch(ctx context.Context, st Stored, d Decision, intent Intent) (Search, error) {
	if intent == Rebind {
		return NoSearch, nil
	}
	rewound, err := s.mayBeRewound(ctx, st, d, intent)
	switch {
	case err != nil:
		return NoSearch, err
	case rewound && intent == Confirm:
		return MarkConfirmed, nil
	case !rewound && (intent == Start || s.LogOnly): // A snapshot parks published events on purpose.
		return NoSearch, nil
	case s.Receipts:
		return MarkProven, nil
	}
	return NameRepeats, nil
}

// mayBeRewound reports whether the table may show events as unsent that were published, and that no progress lists.
func (s *Site) mayBeRewound(ctx context.Context, st Stored, d Decision, intent Intent) (bool, error) {
	last := d.Bound.origin().Last
	switch {
	case d.Bound.Table == "":
		return intent == Confirm, nil
	case s.NoLanes && intent == Start: // These relays save no progress, and the last event only now and then.
		return d.Relation != Same && position.SameNames(d.Bound.Table, s.Name()), nil
	case st.Expired, d.Bound.NoLanes, d.Relation > Successor:
		return true, nil
	case last == position.Witness{}: // Releases before 0.4.0 record none.
		return intent == Confirm && !s.LogOnly, nil
	}
	switch found, err := s.Find(ctx, last); {
	case err != nil, found == Sent:
		return false, err
	case intent == Confirm:
		return true, nil
	case found == Unmarked: // A crash leaves it so too, but then the takeover marks it.
		listed, err := st.Listed(ctx, event.RowID(last.Row))
		return !listed, err
	}
	// A table that deletes its rows normally lacks the last one.
	return s.KeepsSent || d.Relation != Same, nil
}
