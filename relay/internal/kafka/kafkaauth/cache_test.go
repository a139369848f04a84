package kafkaauth

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
)

func TestCache_RenewsEarlyAndOutlastsAnOutage(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var c cache[int]
		outage := errors.New("unavailable")
		for i, step := range []struct {
			minutes           time.Duration
			fetchErr, wantErr error
			want              int
		}{{0, nil, nil, 0}, {47, nil, nil, 0}, {2, nil, nil, 2}, {59, outage, nil, 2}, {2, outage, outage, 4}} {
			time.Sleep(step.minutes * time.Minute)
			got, err := c.get(t.Context(), func(context.Context) (int, time.Duration, error) { return i, time.Hour, step.fetchErr })
			require.Equal(t, step.wantErr, err, i)
			require.Equal(t, step.want, got, i)
		}
	})
}
