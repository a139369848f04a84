package db

import "github.com/postrider/postrider/relay/internal/event"

// MissingError is the cause of an error that says that the outbox table does not exist.
type MissingError struct {
	File bool  // The whole SQLite database is missing.
	Err  error // This is the driver's error, if there is one.
}

func (m *MissingError) Error() string { return "the outbox does not exist" }

func (m *MissingError) Unwrap() error { return m.Err }

// Fix returns the remedies. They end with create, which says how to get a new outbox.
func (m *MissingError) Fix(create string) string {
	if m.File {
		return "check the path in database.url\nfor a new database, start the service first, or " + create
	}
	return "if it was renamed or has another name, set outbox.table\nfor a new outbox, " + create
}

// Setup returns the error for an operator.
func (m *MissingError) Setup(thing, reason string) *event.SetupError {
	return &event.SetupError{Kind: event.SetupNotFound, Thing: thing, Reason: reason, Fix: m.Fix("run postrider schema apply"), Err: m}
}
