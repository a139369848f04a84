package e2e

import (
	"regexp"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func TestACLs_PublishingCausesNoDenials(t *testing.T) {
	t.Parallel()
	cluster := startACLCluster(t, 2)
	for _, settings := range []string{"relay.source=poll", "log-only", "relay.transaction_protocol=v1"} {
		cluster.run(t, settings, func(t *testing.T, r *rig, user kafkaUser) {
			denial := regexp.MustCompile("User:" + user.name + " is Denied.*")
			denials := func() []string { return denial.FindAllString(cluster.log.String(), -1) }
			r.useSettings(settings)
			relay := r.startPublishing()
			pace := time.Tick(200 * time.Millisecond)
			for range 50 {
				<-pace
				relay.want.add(r.insert(1, 1))
			}
			relay.requirePublishes()
			require.Empty(t, denials())

			user.allow("writing events", false)
			r.await("a real denial in the brokers' log", func() bool {
				r.insert(1, 1)
				return len(denials()) > 0
			})
		})
	}
}
