// Package tier tells tests which tier of dev/test is running: quick, default or full.
package tier

import (
	"os"
	"testing"
)

const variable = "POSTRIDER_TEST_TIER"

// IsFull reports whether the full tier is running.
func IsFull() bool { return os.Getenv(variable) == "full" }

// Full skips the test outside the full tier.
func Full(t testing.TB) {
	t.Helper()
	if !IsFull() {
		t.Skip("full tier only: set " + variable + "=full")
	}
}
