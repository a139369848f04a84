// Package sqlitebusy adds the remedy to SQLite's "database is locked" errors.
package sqlitebusy

import (
	"fmt"
	"strings"
)

const remedy = "roll back and retry; start SQLite transactions with BEGIN IMMEDIATE (_txlock=immediate in the DSN) and set a busy timeout"

// Explain wraps an SQLITE_BUSY error and returns any other error unchanged. A deferred transaction that has read
// cannot wait for the write lock, so a busy timeout alone does not help.
func Explain(err error) error {
	if text := err.Error(); !strings.Contains(text, "database is locked") || strings.Contains(text, remedy) {
		return err
	}
	return fmt.Errorf("%w\n%s", err, remedy)
}
