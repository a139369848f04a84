package db

import "github.com/postrider/postrider/internal/base/diagnosis"

// MissingError is the cause of an error that says that the outbox table does not exist.
type MissingError struct {
	File bool  // The whole SQLite database is missing.
	Err  error // This is the driver's error, if there is one.
}

func (m *MissingError) Error() string { return "the outbox does not exist" }

func (m *MissingError) Unwrap() error { return m.Err }

// Fix returns the remedies. They end with create, which says how to get a new outbox.
func (m *MissingError) Fix(create diagnosis.Text) diagnosis.Text {
	if m.File {
		return diagnosis.Say("check the path in database.url\nfor a new database, start the service first, or ").Then(create)
	}
	return diagnosis.Say("if it was renamed or has another name, set outbox.table\nfor a new outbox, ").Then(create)
}

// Setup returns the error for an operator.
func (m *MissingError) Setup(thing, reason string) *diagnosis.Diagnosis {
	return diagnosis.NotFound.New(thing, reason).Wrap(m).Then(m.Fix(diagnosis.Say("run ").Run("postrider schema apply")))
}
