package db

import "github.com/postrider/postrider/internal/base/diagnosis"

// Counter is what numbers a table's rows.
type Counter struct {
	// Known means that the database has stated Reached. New rows get higher numbers than that.
	Known   bool
	Reached int64
	// Grant is the statement that would let this user read the counter, or "".
	Grant string
	// Raise says how to make new rows get higher numbers than the given one.
	Raise func(above int64) diagnosis.Text
}
