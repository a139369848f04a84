package services

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/postrider/postrider/relay/internal/tests/kafkatest"
	"github.com/postrider/postrider/relay/internal/tests/testtopic"
	"github.com/postrider/postrider/relay/internal/tests/tier"
)

func TestOwnTopics_HaveThreeReplicasOnAClusterWithKafkasDefaults(t *testing.T) {
	tier.Full(t)
	cluster := kafkatest.StartSecured(t, 3)
	for _, language := range []string{"python", "spring3"} {
		for _, user := range []string{"superuser", "documented ACLs"} { // The second may not read the defaults.
			t.Run(language+"/"+user, func(t *testing.T) {
				w := newWorld(t, language, "postgres")
				w.useBroker(cluster.Brokers[0].Open)
				w.create()
				var login []string
				if user != "superuser" {
					login = append(login, w.admitConsumer(cluster))
				}
				w.start(current, login...)
				require.Equal(t, "3/2", testtopic.Replication(t, w.admin, w.name+".dead"))
				require.Equal(t, "3/2", testtopic.Replication(t, w.admin, w.name+".replay"))
			})
		}
	}
}
