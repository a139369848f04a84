package ops

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/postrider/postrider/relay/internal/event"
)

func TestSummaryNamesEveryKindOfUnsentRow(t *testing.T) {
	s := Summarize("shop", event.Counts{Dead: event.Count{Value: 1}, Failed: event.Count{Value: 2}}, Symptoms{UnknownRows: 3})
	require.Equal(t, HealthFailing, s.Health)
	require.Regexp(t, "dead .*failed .*unknown", *s.Reason)
	require.Equal(t, []string{"DEAD", "FAILED", "UNKNOWN"}, s.StatesToRepair)

	s = Summarize("shop", event.Counts{}, Symptoms{})
	require.Equal(t, HealthOK, s.Health)
	require.Nil(t, s.Reason)
}

func TestSummaryTellsAnyoneWhatTheCountsDoNotShow(t *testing.T) {
	for want, symptoms := range map[string]Symptoms{"future-dated": {DatedAhead: true}, "a monitored group": {Consumers: "a monitored group is behind"}} {
		s := Summarize("shop", event.Counts{}, symptoms)
		require.Equal(t, HealthFailing, s.Health)
		require.Contains(t, *s.PublicReason, want)
	}
	require.Nil(t, Summarize("shop", event.Counts{}, Symptoms{Trouble: "a private error"}).PublicReason)
}
