package lineage

import (
	"fmt"
	"strings"

	"github.com/postrider/postrider/internal/base/diagnosis"
	"github.com/postrider/postrider/relay/internal/source/db/position"
)

var resetCommand = diagnosis.Run("postrider lanes reset")

// refuse explains why this table does not inherit the outbox.
func (s *Site) refuse(d Decision) error {
	b, table := d.Bound, s.Name()
	belongs := fmt.Sprintf("belongs to %s (relay %s)", b.Table, b.Relay)
	elsewhere := belongs + "; this relay is on " + table
	sameNames := position.SameNames(b.Table, table)
	switch {
	case b.Cloned:
		return diagnosis.Conflict.New("outbox "+s.Outbox,
			"its table is a copy of "+b.Table+", and has unsent events of that outbox").
			Say("if it is a backup, leave it out with discover.except\n" +
				"to relay it, delete the rows that it must not publish, then run: ").Then(resetCommand)
	case s.LogOnly && d.Relation != Copy && isParkedTableOf(table, b.Table):
		return s.conflict(fmt.Sprintf("belongs to %s, which was polled (relay %s); this relay is in log-only mode", b.Table, b.Relay),
			diagnosis.Say("to change the mode, stop all relays and run: ").Run("postrider mode apply"), diagnosis.Say("if that is another outbox, give this one a unique outbox.name"))
	case d.Relation == Copy && sameNames && !s.Addresses.listed && len(s.Addresses.names) > 0:
		names := strings.Join(s.Addresses.names, ",")
		return s.refuseMove(belongs+" on a server at another address, and nothing shows whether "+names+" is that server, its successor or a copy",
			diagnosis.Say(fmt.Sprintf("if this address never leads to a copy, set database.known_addresses: %q", names)))
	case sameNames && position.SameTable(b.Table, table):
		return s.refuseMove(belongs + " on another server, which holds different events")
	case sameNames && b.origin().Last != position.Witness{} && !s.LogOnly:
		return s.refuseMove(elsewhere + ", which has other events, or has deleted the one that was published last")
	case sameNames, d.Relation == Copy, s.LogOnly && !position.SameDatabase(b.Table, table):
		return s.refuseMove(elsewhere)
	}
	return s.conflict(elsewhere, diagnosis.Say("if that is another outbox, give this one a unique outbox.name"),
		diagnosis.Say("if this table replaces the other (a rename, a move, a restore), stop all relays and run: ").Then(resetCommand),
		diagnosis.Say("if relay.after_send changed to or from leave, stop all relays and run: ").Run("postrider mode apply"))
}

// RefuseRival explains that a running relay has the outbox on another server.
func (s *Site) RefuseRival(b Binding) error {
	if b.Origin == nil {
		return s.conflict(fmt.Sprintf("is in use by relay %s, whose release does not record its database server", b.Relay), diagnosis.Say("stop that relay first"))
	}
	return s.refuseMove(fmt.Sprintf("belongs to %s on another server, where relay %s is running", b.Table, b.Relay))
}

func (s *Site) refuseMove(reason string, more ...diagnosis.Text) error {
	command := resetCommand
	if s.LogOnly {
		command = diagnosis.Run("postrider source resume")
	}
	fixes := append([]diagnosis.Text{diagnosis.Say("if this database is a copy, such as staging, give it a unique outbox.name and its own topics")}, more...)
	// The command comes last, because a log joins the lines.
	return s.conflict(reason, append(fixes, diagnosis.Say("if it is the original or replaces it (a switchover, an upgrade, a restore), stop all relays and run: ").Then(command))...)
}

func (s *Site) conflict(reason string, fixes ...diagnosis.Text) error {
	return diagnosis.Conflict.New("outbox.name "+s.Outbox, reason).Then(diagnosis.Join(fixes, "\n"))
}

// isParkedTableOf compares two identities. It does not recognize a long name, whose parked table is named with a hash.
func isParkedTableOf(parked, polled string) bool {
	i := strings.LastIndex(parked, "_parked")
	return i >= 0 && position.SameNames(parked[:i]+parked[i+len("_parked"):], polled)
}
