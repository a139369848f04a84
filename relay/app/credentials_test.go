package app

import (
	"fmt"
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/postrider/postrider/relay"
	"github.com/postrider/postrider/relay/api"
)

func TestCredentialWarningsAreRateLimited(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var log strings.Builder
		hooks := &credentialHooks{Metrics: api.NewMetrics("", ""), log: slog.New(slog.NewTextHandler(&log, nil))}
		for interval := 1; interval <= 2; interval++ {
			for i := range 100 {
				hooks.Failed(&relay.Event{Headers: []relay.Header{{Name: fmt.Sprint(i, "-token")}}}, &relay.Failure{}, relay.StateDead)
			}
			require.Equal(t, interval*credentialWarnNames, strings.Count(log.String(), "\n"))
			time.Sleep(credentialWarnInterval)
		}
	})
}
