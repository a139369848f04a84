package overview

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/postrider/postrider/relay/internal/event"
)

func TestTraffic_KeepsRatesAndQuantilesForOneWindow(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		traffic := NewTraffic()
		for ms := range time.Duration(1000) {
			traffic.Sent(nil, event.Receipt{}, ms*time.Millisecond, 0)
		}
		time.Sleep(Step)
		traffic.Failed(nil, &event.Failure{}, event.StateFailed)
		time.Sleep(Step)
		traffic.Sent(nil, event.Receipt{}, 0, time.Second)
		time.Sleep(Step)

		points := traffic.history()
		require.Len(t, points, 3)
		require.Equal(t, 500.0, points[0].Sent)
		require.InEpsilon(t, .5, *points[0].P50, .07)
		require.InEpsilon(t, .99, *points[0].P99, .07)
		require.Equal(t, Point{Time: points[0].Time.Add(Step), Failed: .5}, points[1])
		require.InEpsilon(t, 1, *points[2].P50, .07, "a table without created_at")

		traffic.Sent(nil, event.Receipt{}, 0, 0)
		time.Sleep(1000 * time.Hour)
		points = traffic.history()
		require.Len(t, points, maxPoints)
		for i, p := range points {
			require.Equal(t, Point{Time: time.Now().UTC().Add(time.Duration(i+1)*Step - Window)}, p)
		}
	})
}
