package e2e

import (
	"regexp"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kadm"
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

// Kafka lists no authorized operations for a group that does not exist yet.
func TestACLs_DoctorFindsAMissingReadOnANewGroup(t *testing.T) {
	t.Parallel()
	startACLBroker(t).run(t, "before the first start", func(t *testing.T, r *rig, user kafkaUser) {
		const finding = "is not authorized to join it"
		group := r.name + ".postrider"
		_, err := r.admin.CreateACLs(t.Context(), kadm.NewACLs().Allow("User:"+user.name).AllowHosts("*").
			ResourcePatternType(kadm.ACLPatternLiteral).Groups(group).Operations(kadm.OpDescribe))
		require.NoError(t, err)
		user.allow("group", false)
		stdout, _, _ := r.run("doctor")
		require.Contains(t, stdout, finding)

		user.allow("group", true)
		stdout, _, _ = r.run("doctor")
		require.NotContains(t, stdout, finding)
		groups, err := r.admin.ListGroups(t.Context())
		require.NoError(t, err)
		require.NotContains(t, groups, group, "the check creates no group")
	})
}
