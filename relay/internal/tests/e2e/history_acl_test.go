package e2e

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kadm"
)

// withOnly logs in as a new user that has no ACLs but these. Each is a resource's kind, the suffix of its name, and operations.
func (r *rig) withOnly(suffix string, grants ...string) {
	r.t.Helper()
	user := r.newKafkaUser(suffix)
	user.allow("every ACL", false)
	operations := map[string]kadm.ACLOperation{"Describe": kadm.OpDescribe, "DescribeConfigs": kadm.OpDescribeConfigs,
		"Read": kadm.OpRead, "Write": kadm.OpWrite, "Create": kadm.OpCreate, "Delete": kadm.OpDelete}
	for _, grant := range grants {
		resource, names, _ := strings.Cut(grant, ": ")
		kind, suffix, _ := strings.Cut(resource, " ")
		acl := kadm.NewACLs().Allow("User:" + user.name).AllowHosts("*").ResourcePatternType(kadm.ACLPatternLiteral)
		map[string]func(...string) *kadm.ACLBuilder{"group": acl.Groups, "topic": acl.Topics, "id": acl.TransactionalIDs}[kind](r.name + suffix)
		var allowed []kadm.ACLOperation
		for name := range strings.FieldsSeq(names) {
			allowed = append(allowed, operations[name])
		}
		user.set(acl.Operations(allowed...), true)
	}
}

func TestHistoryCommands_NeedOnlyTheACLsOfTheManual(t *testing.T) {
	t.Parallel()
	startACLBroker(t).run(t, "in turn", func(t *testing.T, r *rig, _ kafkaUser) {
		want := r.insert(4, 2)
		r.drainLog()
		r.expireEvents()
		inbox := r.name + "=" + r.url
		r.withOnly("backfill", "group: Describe", "topic: Read", "topic .dead: Read", "topic .replay: Read Write Create", "id .backfill.postrider: Write")
		backfill := r.start("inbox", "backfill", "--inbox", inbox, "--topics", r.name, "--yes")
		r.awaitCount("EXISTS (SELECT 1 FROM inbox_watermarks)", 4)
		c := r.consumeFrom(r)
		require.Equal(t, 3, backfill.wait())
		c.awaitParked(2)

		c.fixed.Store(true)
		r.withOnly("release", "group: Describe", "topic .dead: Read Write", "id .dead.postrider: Write", "topic .replay: Read Write")
		r.ok("inbox", "release", "--group", r.name, "--key", "k1", "--reason", "fixed", "--yes")
		r.awaitEffects(want)

		r.withOnly("verify", "group: Describe", "topic: Read DescribeConfigs", "topic .dead: Read")
		require.Contains(t, r.ok("verify", "--inbox", inbox), "4 applied")
		c.stop()

		r.withOnly("trim", "group: Describe", "topic .dead: Read Delete", "topic .replay: Read Delete")
		require.Contains(t, r.ok("deadletters", "trim", "--group", r.name, "--older-than", "0s", "--yes", "-o", "json"), `"letters": 2`)

		r.withOnly("erase", "topic: DescribeConfigs")
		require.NotContains(t, r.erase(0, "k0").Kafka[0].Detail.String(), "unknown")

		reads := []string{"group: Read", "topic: Read", "topic .dead: Read", "topic .replay: Read"}
		r.withOnly("rewind", reads...)
		r.ok("inbox", "rewind", "--group", r.name, "--to", "oldest", "--forget", "--yes")
		r.ok("inbox", "skip", "--group", r.name, "e9", "--yes")
		r.withOnly("rename", append(reads, "group -new: Read")...)
		r.ok("inbox", "rename", "--group", r.name, "--to", r.name+"-new", "--yes")
		r.withOnly("drop", "group -new: Read Delete", "topic: Read", "topic -new.dead: Read Delete", "topic -new.replay: Read Delete")
		r.ok("inbox", "drop", "--group", r.name+"-new", "--yes")
		require.Empty(t, r.column("SELECT event_id FROM inbox_events"))
	})
}
