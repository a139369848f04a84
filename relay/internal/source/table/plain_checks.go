package table

import (
	"context"
	"fmt"
	"strings"

	"github.com/postrider/postrider/internal/base/diagnosis"
	"github.com/postrider/postrider/relay/internal/event"
	"github.com/postrider/postrider/relay/internal/event/preflight"
	"github.com/postrider/postrider/relay/internal/source/table/mapping"
	"github.com/postrider/postrider/relay/internal/source/table/sqlstore"
	"github.com/postrider/postrider/relay/internal/source/table/state"
)

// checkPlain checks a plain table, and hands it to its driver if the mapping is valid.
func (s *Store) checkPlain(ctx context.Context, c *checks) {
	valid := c.run("table.states", false, s.checkPlainStates)
	readable := c.run("table.privileges", false, func(ctx context.Context) error {
		var columns []string
		for _, field := range mapping.Logical(&s.m.Columns) {
			columns = append(columns, *field.Column)
		}
		return s.checkReadable(ctx, columns)
	})
	valid = c.run("table.types", false, s.checkTypes) && valid
	valid = readable && c.run("table.mode", false, s.checkPlainMode) && valid
	var keepsPadding bool
	c.run("table.privileges", true, func(ctx context.Context) (err error) {
		keepsPadding, err = s.checkMarkable(ctx)
		return err
	})
	if valid && c.run("table.types", false, s.checkBackdating) {
		c.add(s.planPlain(ctx, keepsPadding))
	}
}

// written lists the columns that the marks of a plain table write.
func (s *Store) written() []string {
	if s.m.Columns.Status == "" && s.sql.Traits().MarksNeedStatus {
		return nil
	}
	return sqlstore.Written(&s.m.Columns)
}

// checkMarkable includes the padding column in the GRANT that it suggests, but accepts a user who lacks only that column.
// Emptying it only makes marks faster, and earlier releases did not ask for it.
func (s *Store) checkMarkable(ctx context.Context) (keepsPadding bool, err error) {
	padding := s.column("padding").Name
	if padding == "" || !s.sql.Traits().PadsRows || !s.options.Table.Own || s.deletes() {
		return false, s.checkWritable(ctx, s.written())
	}
	err = s.checkWritable(ctx, append(s.written(), padding))
	if !isDenied(err) {
		return false, err
	}
	if unpadded := s.checkWritable(ctx, s.written()); isDenied(unpadded) {
		return false, err // The first denial's GRANT includes the padding.
	} else if unpadded != nil {
		return false, unpadded
	}
	s.diagnoses.Add(&diagnosis.Diagnosis{Severity: diagnosis.Fact, Reason: "to mark rows faster, run", Lead: ": ",
		Fix: diagnosis.SQL(fmt.Sprintf("GRANT UPDATE (%s) ON %s TO %s", s.sql.Quote(padding), s.Table, s.User))})
	return true, nil
}

func isDenied(err error) bool {
	setup := diagnosis.As(err)
	return setup != nil && setup.Kind == diagnosis.Permission
}

// checkPlainStates requires the status column to accept each value that the relay writes, and forgets the others that
// it rejects.
func (s *Store) checkPlainStates(ctx context.Context) (problems error) {
	status := s.m.Columns.Status
	if status == "" {
		return nil
	}
	for _, name := range []event.State{event.StateNew, event.StateSending, event.StateSent, event.StateFailed, event.StateDead} {
		key, value := "states."+strings.ToLower(string(name)), state.Word(s.states, name)
		err := s.usage("has no status value for "+string(name)+" rows", diagnosis.Say("set outbox."+key+" to the table's own value"))
		if value != "" {
			err = s.checkValue(ctx, key, status, []mapping.Value{{Text: value}})
		}
		switch rejected := diagnosis.As(err) != nil; {
		case rejected && name == event.StateSent && s.deletes():
			s.states.Sent = ""
		case rejected && name == event.StateSending && s.options.Claim != event.ClaimRows:
			s.states.Sending = ""
		default:
			problems = preflight.Join(problems, err)
		}
	}
	return problems
}

func (s *Store) checkPlainMode(ctx context.Context) error {
	switch err := s.checkMarker(ctx); {
	case err != nil:
		return err
	case s.m.Columns.Status == "" && s.options.Claim == event.ClaimRows:
		return s.usage("has no status column to write a claim to", diagnosis.Say("set relay.claim: lanes"))
	case s.m.Columns.Status == "":
		s.diagnoses.Add(&diagnosis.Diagnosis{Severity: diagnosis.Fact, Lead: ", ",
			Reason: "table " + s.Table + " has no status column: failed and dead events are remembered only while the relay runs",
			Fix:    diagnosis.Say("until you run ").Run("postrider schema apply").Say(" and grant the relay access to the companion table")})
	}
	return nil
}
