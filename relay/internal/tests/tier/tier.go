// Package tier tells tests which tier of dev/test is running: quick, default, wide or full.
package tier

import (
	"cmp"
	"crypto/sha256"
	"os"
	"runtime/debug"
	"slices"
	"strconv"
	"testing"
)

const variable = "POSTRIDER_TEST_TIER"

// IsFull reports whether the full tier is running.
func IsFull() bool { return os.Getenv(variable) == "full" }

// Seed returns the base seed for randomized tests: POSTRIDER_TEST_SEED, or 1 if that is not set.
// dev/test draws a fresh one for the full tier.
func Seed(t testing.TB) uint64 {
	t.Helper()
	seed, err := strconv.ParseUint(cmp.Or(os.Getenv("POSTRIDER_TEST_SEED"), "1"), 10, 64)
	if err != nil {
		t.Fatalf("POSTRIDER_TEST_SEED must be an unsigned integer: %v", err)
	}
	return seed
}

// Race reports whether the test was built with -race. It avoids build tags, which would hide files from the linter.
func Race() bool {
	info, ok := debug.ReadBuildInfo()
	return ok && slices.Contains(info.Settings, debug.BuildSetting{Key: "-race", Value: "true"})
}

// Pick returns full in the full tier and usual in the others.
func Pick[T any](usual, full T) T {
	if IsFull() {
		return full
	}
	return usual
}

// Subset returns the elements of all to test in this tier: every one in the full tier, otherwise those
// in usual. Each omitted element is reported as a skipped subtest.
func Subset[T ~string](t *testing.T, all []T, usual ...T) []T {
	t.Helper()
	var kept []T
	for _, v := range all {
		if IsFull() || slices.Contains(usual, v) {
			kept = append(kept, v)
		} else {
			t.Run(string(v), func(t *testing.T) { Full(t) })
		}
	}
	return kept
}

// Sample wraps a suite's fixture, so that all but about one in n tests are skipped outside the full tier. It chooses by the
// test's whole name, so a suite that is repeated for several variants runs other cases in each, and the same ones every time.
func Sample[T any](n byte, fixture func(*testing.T) T) func(*testing.T) T {
	return func(t *testing.T) T {
		t.Helper()
		if sha256.Sum256([]byte(t.Name()))[0]%n != 0 {
			Full(t)
		}
		return fixture(t)
	}
}

// Full skips the test outside the full tier.
func Full(t testing.TB) {
	t.Helper()
	if !IsFull() {
		t.Skip("full tier only: set " + variable + "=full")
	}
}

// Wide skips the test in the quick and default tiers. It runs under plain go test.
func Wide(t testing.TB) {
	t.Helper()
	if name := os.Getenv(variable); name == "quick" || name == "default" {
		t.Skip("wide tier only: run dev/test wide")
	}
}
