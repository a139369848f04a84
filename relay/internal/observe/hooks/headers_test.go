package hooks

import (
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/postrider/postrider/relay/internal/config"
	"github.com/postrider/postrider/relay/internal/event"
	"github.com/postrider/postrider/relay/internal/observe/condition"
	"github.com/postrider/postrider/relay/internal/observe/metrics"
	"github.com/postrider/postrider/relay/internal/record"
)

func TestHeaderWarningsAreRateLimited(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var log strings.Builder
		hooks := &Headers{Metrics: metrics.New("", "", condition.NewTracker().Get), Log: slog.New(slog.NewTextHandler(&log, nil)), Record: config.Record{Profile: record.ProfileCloudEventsBinary}}
		for interval := 1; interval <= 2; interval++ {
			for range 100 {
				hooks.Failed(&event.Event{ID: "7", Headers: []event.Header{{Name: "ce_id", Value: []byte("8")}}}, &event.Failure{}, event.StateDead)
			}
			require.Equal(t, interval, strings.Count(log.String(), "\n"))
			time.Sleep(warnInterval)
		}
	})
}

func TestDroppedCloudEventsHeadersAreLogged(t *testing.T) {
	var log strings.Builder
	hooks := &Headers{Metrics: metrics.New("", "", condition.NewTracker().Get), Log: slog.New(slog.NewTextHandler(&log, nil)), Record: config.Record{Profile: record.ProfileCloudEventsBinary}}
	headers, err := event.DecodeHeaders([]byte(`{"ce_id":"from-the-row","ce_type":"Paid","ce_datacontenttype":"text/plain","ce_tenant":"eu"}`))
	require.NoError(t, err)
	hooks.Sent(&event.Event{ID: "7", Headers: headers}, event.Receipt{}, 0, 0)
	require.Equal(t, 1, strings.Count(log.String(), "\n"))
	require.Contains(t, log.String(), "header=ce_id")
	require.NotContains(t, log.String(), "from-the-row")
	hooks.Sent(&event.Event{ID: "8", Type: "Created", Headers: headers}, event.Receipt{}, 0, 0)
	require.Equal(t, 2, strings.Count(log.String(), "\n"))
	require.Contains(t, log.String(), "header=ce_type")
}
