package ops

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kerr"
)

func TestOnlyRefusedRequestsBackOff(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var r Refusals
		asked := func(minutes int, answer error) (at []int) {
			for minute := range minutes {
				_ = r.Try(ReadTopic, "orders", func() error { at = append(at, minute); return answer })
				time.Sleep(time.Minute)
			}
			return at
		}
		require.Equal(t, []int{0, 1, 2, 3, 4}, asked(5, kerr.RequestTimedOut))
		require.Equal(t, []int{0, 1, 2, 4, 8, 13, 18}, asked(20, kerr.TopicAuthorizationFailed))
		require.NoError(t, r.Try(DescribeTopic, "orders", func() error { return nil }))
		require.Equal(t, []int{3, 4}, asked(5, nil), "a granted ACL takes effect")
	})
}
