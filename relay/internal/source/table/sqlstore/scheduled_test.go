package sqlstore

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/postrider/postrider/relay/internal/event"
	"github.com/postrider/postrider/relay/internal/event/schedule"
)

func TestKindOfSent_ExcusesOnlyARowThatMayHaveWaited(t *testing.T) {
	t.Parallel()
	created := time.Unix(1_800_000_000, 0)
	for name, c := range map[string]struct {
		due, sent time.Time
		want      schedule.Kind
	}{
		"no times":                   {want: schedule.Ordinary},
		"sent after a backlog":       {sent: created.Add(time.Hour), want: schedule.Ordinary},
		"a skewed clock":             {sent: created.Add(-time.Minute), want: schedule.Ordinary},
		"a placeholder":              {due: time.Unix(0, 0), want: schedule.Ordinary},
		"another zone":               {due: created.Add(-7 * time.Hour), want: schedule.Short},
		"another zone, time cleared": {sent: created.Add(-7 * time.Hour), want: schedule.Short},
	} {
		row := &event.EventRow{Event: event.Event{CreatedAt: created}, NextRetryAt: c.due, SentAt: c.sent}
		require.Equal(t, c.want, KindOfSent(schedule.Rule{}, row, true), name)
		require.Equal(t, schedule.Ordinary, KindOfSent(schedule.Rule{Margin: schedule.Never}, row, true), name)
		require.Equal(t, schedule.Ordinary, KindOfSent(schedule.Rule{Own: true}, row, true), name)
	}
}
