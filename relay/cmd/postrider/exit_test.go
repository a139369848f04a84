package main

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/postrider/postrider/internal/base/diagnosis"
	"github.com/postrider/postrider/relay/internal/config"
	"github.com/postrider/postrider/relay/internal/text/advice"
)

func TestReport_PutsEachRemedyOnItsOwnLine(t *testing.T) {
	t.Parallel()
	var out strings.Builder
	report(&out, errors.Join(
		fmt.Errorf("open: %w", &diagnosis.Diagnosis{Thing: "table t", Reason: "does not exist", Fix: diagnosis.Say("run: ").SQL("BEGIN; CREATE TABLE t").Say("\nor set outbox.table")}),
		config.Problems{config.ProblemAt(config.Origin{}, "a", "unknown key", diagnosis.Say("did you mean b?")), config.ProblemAt(config.Origin{}, "c", "is empty", nil)},
		&diagnosis.Diagnosis{Kind: diagnosis.Usage, Thing: "--limit", Reason: "is too small", Fix: diagnosis.Say("raise it")},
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
