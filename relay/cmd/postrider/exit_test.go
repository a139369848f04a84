package main

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/postrider/postrider/relay/internal/config"
	"github.com/postrider/postrider/relay/internal/event"
	"github.com/postrider/postrider/relay/internal/text/advice"
)

func TestReport_PutsEachRemedyOnItsOwnLine(t *testing.T) {
	t.Parallel()
	var out strings.Builder
	report(&out, errors.Join(
		fmt.Errorf("open: %w", &event.SetupError{Thing: "table t", Reason: "does not exist", Fix: "run: BEGIN; CREATE TABLE t\nor set outbox.table"}),
		config.Problems{{Key: "a", Reason: "unknown key", Next: "did you mean b?"}, {Key: "c", Reason: "is empty"}},
		&usageError{thing: "--limit", reason: "is too small", next: "raise it"},
		errors.New("plain; unchanged"),
	), advice.Invocation{})
	require.Equal(t, `postrider: open: table t: does not exist
  run:
  BEGIN; CREATE TABLE t;
  or set outbox.table
postrider: a: unknown key
  did you mean b?
postrider: c: is empty
postrider: --limit: is too small
  raise it
postrider: plain; unchanged
`, out.String())
}
