package schema

import (
	"context"
	"database/sql"
	"fmt"
	"slices"

	"github.com/postrider/postrider/outbox"
)

// State is what a database has of the schema.
type State struct {
	// Installed is the newest version of the parts that is noted in the database, 0 when there is none.
	Installed int `json:"installed"`
	// Latest is the newest version of the parts that this program knows.
	Latest int `json:"latest"`
	// Missing lists the tables and columns ("outbox_events.kafka_offset") that the newest version has and
	// the database has not, in the order of the SQL.
	Missing []string `json:"missing"`
}

// Complete reports whether nothing is left to apply. A database that a newer program changed is
// complete as long as nothing is missing.
func (s State) Complete() bool { return s.Installed >= s.Latest && len(s.Missing) == 0 }

// Status compares the database with the newest version of the parts. It changes nothing.
func Status(ctx context.Context, db *sql.DB, d outbox.Dialect, parts ...Part) (State, error) {
	return Layout{}.Status(ctx, db, d, parts...)
}

// Status is like the function [Status] for this layout.
func (l Layout) Status(ctx context.Context, db *sql.DB, d outbox.Dialect, parts ...Part) (State, error) {
	all, err := l.catalogues(d, parts)
	if err != nil {
		return State{}, err
	}
	state := State{Latest: Latest(d, parts...), Missing: []string{}}
	for _, c := range all {
		c.conn = db
		if err := c.addStatus(ctx, &state); err != nil {
			return State{}, fmt.Errorf("read schema status: %w", c.explain(ctx, err))
		}
	}
	return state, nil
}

func (c catalogue) addStatus(ctx context.Context, state *State) error {
	for _, t := range c.tables() {
		have, err := c.columns(ctx, t.name)
		if err != nil {
			return err
		}
		if len(have) == 0 {
			state.Missing = append(state.Missing, c.at.label(t.name))
			continue
		}
		for _, column := range t.missing(have) {
			state.Missing = append(state.Missing, c.at.label(t.name)+"."+column)
		}
	}
	noted, err := c.noted(ctx)
	if err != nil {
		return err
	}
	for _, version := range noted {
		if version > Latest(c.dialect) || slices.ContainsFunc(c.steps, func(s step) bool { return s.version == version }) {
			state.Installed = max(state.Installed, version)
		}
	}
	return nil
}
