package cluster_test

import (
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/sasl/plain"

	"github.com/postrider/postrider/internal/base/diagnosis"
	"github.com/postrider/postrider/relay/internal/event"
	"github.com/postrider/postrider/relay/internal/kafka/conn"
	"github.com/postrider/postrider/relay/internal/kafka/control"
	"github.com/postrider/postrider/relay/internal/tests/clustertest"
	"github.com/postrider/postrider/relay/internal/tests/kafkatest"
)

func topicACL(op kmsg.ACLOperation, name string, pattern kmsg.ACLResourcePatternType) kfake.ACL {
	return kfake.ACL{Resource: kmsg.ACLResourceTypeTopic, Name: name, Pattern: pattern, Operation: op, Allow: true}
}

// guarded returns a cluster on which user app may write to orders.* and describe payments.
func guarded(t *testing.T) (*kfake.Cluster, map[string]string) {
	prefix, literal := kmsg.ACLResourcePatternTypePrefixed, kmsg.ACLResourcePatternTypeLiteral
	k := kafkatest.Cluster(t, kfake.EnableSASL(), kfake.EnableACLs(), kfake.Superuser("PLAIN", "admin", "admin"),
		kfake.SeedTopics(1, "orders.a", "orders.b", "payments", "hidden"),
		kfake.User("PLAIN", "app", "app",
			topicACL(kmsg.ACLOperationWrite, "orders.", prefix),
			topicACL(kmsg.ACLOperationDescribe, "orders.", prefix),
			topicACL(kmsg.ACLOperationDescribe, "payments", literal)))
	return k, kafkatest.Properties(k.ListenAddrs()[0], "security.protocol", "SASL_PLAINTEXT", "sasl.mechanism", "PLAIN", "sasl.username", "app", "sasl.password", "app")
}

func allow(t *testing.T, seed string, op kadm.ACLOperation, topic string) {
	t.Helper()
	adm := kadm.NewClient(kafkatest.Client(t, seed, kgo.SASL(plain.Auth{User: "admin", Pass: "admin"}.AsMechanism())))
	results, err := adm.CreateACLs(t.Context(), kadm.NewACLs().Allow("User:app").AllowHosts("*").Topics(topic).Operations(op).ResourcePatternType(kadm.ACLPatternLiteral))
	require.NoError(t, err)
	for _, r := range results {
		require.NoError(t, r.Err)
	}
}

// Its records use up no attempt and name the command to run, while other topics continue.
func TestSink_ForbiddenTopicWaitsForItsACL(t *testing.T) {
	t.Parallel()
	k, props := guarded(t)
	seed := k.ListenAddrs()[0]
	s := open(t, clustertest.Access(t, props), conn.Options{})
	require.NoError(t, s.Conn.Ping(t.Context()))
	for _, forbidden := range []string{"payments", "hidden"} {
		for range 2 {
			results := kafkatest.Send(t, s, kafkatest.Record("orders.a", "k", "v"), kafkatest.Record(forbidden, "k", "v"), kafkatest.Record("orders.b", "k", "v"), kafkatest.Record(forbidden, "k", "w"))
			require.Nil(t, results[0].Failure)
			require.Nil(t, results[2].Failure)
			for _, i := range []int{1, 3} {
				f := results[i].Failure
				require.Equal(t, event.ClassUnavailable, f.Class, "no attempt is used up")
				require.Equal(t, "TOPIC_AUTHORIZATION_FAILED", f.Code)
				require.Equal(t, "add the ACL: kafka-acls.sh --bootstrap-server "+seed+" --command-config CLIENT_PROPERTIES_FILE --add --allow-principal 'User:app' --operation Write --operation Describe --topic '"+forbidden+"'", f.Hint.String())
			}
		}
		allow(t, seed, kadm.OpDescribe, forbidden)
		allow(t, seed, kadm.OpWrite, forbidden)
		require.Eventually(t, func() bool {
			return kafkatest.Send(t, s, kafkatest.Record(forbidden, "k", "v"))[0].Failure == nil
		}, kafkatest.HangLimit, 20*time.Millisecond, "the grant is noticed within seconds")
	}
}

// Ping reports it, no record is blamed, and the grant takes effect without a restart.
func TestSink_ForbiddenProducerWaitsForItsACL(t *testing.T) {
	t.Parallel()
	k, props := guarded(t)
	refused := k.Fault(kfake.Fault{Keys: []kmsg.Key{kmsg.InitProducerID}, Err: kerr.ClusterAuthorizationFailed, TopLevel: true, Count: -1})
	s := open(t, clustertest.Access(t, props), conn.Options{})
	setup := diagnosis.As(s.Conn.Ping(t.Context()))
	require.NotNil(t, setup)
	require.Equal(t, diagnosis.Permission, setup.Kind)
	require.Contains(t, setup.Error(), "User:app is not authorized to use an idempotent producer (CLUSTER_AUTHORIZATION_FAILED)")
	require.Contains(t, setup.Fix.String(), "--allow-principal 'User:app' --operation IdempotentWrite --cluster")

	for range 3 {
		for _, r := range kafkatest.Send(t, s, kafkatest.Record("orders.a", "k", "1"), kafkatest.Record("orders.b", "k", "1")) {
			require.Equal(t, event.ClassRelay, r.Failure.Class)
			require.Equal(t, "CLUSTER_AUTHORIZATION_FAILED", r.Failure.Code)
			require.Contains(t, r.Failure.Hint.String(), "--operation IdempotentWrite --cluster")
		}
	}
	refused.Remove()
	require.Eventually(t, func() bool {
		results := kafkatest.Send(t, s, kafkatest.Record("orders.a", "k", "1"), kafkatest.Record("orders.b", "k", "1"))
		return results[0].Failure == nil && results[1].Failure == nil
	}, kafkatest.HangLimit, 20*time.Millisecond, "the grant is noticed within seconds")
}

func TestSink_AssumesDefaultsWithoutTheDescribeConfigsACL(t *testing.T) {
	t.Parallel()
	k, props := guarded(t)
	s := open(t, clustertest.Access(t, props), conn.Options{})
	findings := s.Topics.Check(t.Context(), []string{"orders.a", "hidden", "orders.missing"})
	text := ""
	for _, f := range findings {
		text += f.Error() + "\n"
	}
	require.Contains(t, text, "topic orders.a: cannot read the topic configuration (TOPIC_AUTHORIZATION_FAILED); assuming Kafka's default max.message.bytes of 1048588; add the ACL: kafka-acls.sh --bootstrap-server "+k.ListenAddrs()[0]+" --command-config CLIENT_PROPERTIES_FILE --add --allow-principal 'User:app' --operation DescribeConfigs --topic 'orders.a'")
	require.Contains(t, text, "topic hidden: Not authorized")
	require.Contains(t, text, "(TOPIC_AUTHORIZATION_FAILED)")
	require.Contains(t, text, "topic orders.missing: does not exist")
	big := kafkatest.Record("orders.a", "k", string(make([]byte, 1<<20+100)))
	f := kafkatest.Send(t, s, big)[0].Failure
	require.Equal(t, "MESSAGE_TOO_LARGE", f.Code)
	require.Contains(t, f.Text, "topic limit 1048588 (max.message.bytes)")
}

func TestGroup_NamesAMissingACL(t *testing.T) {
	t.Parallel()
	topic := func(op kmsg.ACLOperation) kfake.ACL {
		return topicACL(op, "shop.postrider", kmsg.ACLResourcePatternTypeLiteral)
	}
	group := kfake.ACL{Resource: kmsg.ACLResourceTypeGroup, Name: "shop.postrider", Pattern: kmsg.ACLResourcePatternTypeLiteral, Operation: kmsg.ACLOperationRead, Allow: true}
	describe := group
	describe.Operation = kmsg.ACLOperationDescribe
	for name, c := range map[string]struct {
		acls  []kfake.ACL
		flows int
		want  []string
	}{
		"no group":                {[]kfake.ACL{topic(kmsg.ACLOperationRead), topic(kmsg.ACLOperationWrite), topic(kmsg.ACLOperationCreate)}, 0, []string{"group shop.postrider", "--operation Read --group 'shop.postrider'"}},
		"no topic":                {[]kfake.ACL{group}, 0, []string{"topic shop.postrider", "--operation Create --operation DescribeConfigs --topic 'shop.postrider'"}},
		"no reading of the topic": {[]kfake.ACL{group, topic(kmsg.ACLOperationWrite), topic(kmsg.ACLOperationCreate)}, 0, []string{"topic shop.postrider", "--operation Read --operation Write"}},
		"no writing to it":        {[]kfake.ACL{group, topic(kmsg.ACLOperationRead), topic(kmsg.ACLOperationCreate)}, 0, []string{"topic shop.postrider", "--operation Read --operation Write"}},
		"a look at the group only": {[]kfake.ACL{describe, topic(kmsg.ACLOperationRead), topic(kmsg.ACLOperationWrite), topic(kmsg.ACLOperationCreate)}, 0,
			[]string{"group shop.postrider", "--operation Read --group 'shop.postrider'"}},
		"no transactional ids": {[]kfake.ACL{group, topic(kmsg.ACLOperationRead), topic(kmsg.ACLOperationWrite), topic(kmsg.ACLOperationCreate)}, 2,
			[]string{"transactional ids shop.postrider/", "--operation Write --operation Describe --transactional-id 'shop.postrider' --resource-pattern-type prefixed"}},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			k := kafkatest.Cluster(t, kfake.EnableSASL(), kfake.EnableACLs(), kfake.Superuser("PLAIN", "admin", "admin"), kfake.User("PLAIN", "app", "app", c.acls...))
			cfg := clustertest.Access(t, kafkatest.Properties(k.ListenAddrs()[0], "security.protocol", "SASL_PLAINTEXT", "sasl.mechanism", "PLAIN",
				"sasl.jaas.config", `org.apache.kafka.common.security.plain.PlainLoginModule required username="app" password="app";`))
			setup := refusal(t, cfg, control.Options{Outbox: "shop", Relay: "a", Table: "t", Lanes: 2, Flows: c.flows})
			require.Equal(t, diagnosis.Permission, setup.Kind)
			for _, w := range c.want {
				require.Contains(t, setup.Error(), w)
			}
		})
	}
}

// A user without ACLs runs the command from each error in turn, and nothing else.
func TestGroup_SuggestedACLsSuffice(t *testing.T) {
	t.Parallel()
	for name, flows := range map[string]int{"at-least-once": 0, "exactly-once": 1} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			k := kafkatest.Cluster(t, kfake.EnableSASL(), kfake.EnableACLs(), kfake.Superuser("PLAIN", "admin", "admin"),
				kfake.User("PLAIN", "app", "app"), kfake.SeedTopics(1, "orders"))
			seed := k.ListenAddrs()[0]
			user := []string{"security.protocol", "SASL_PLAINTEXT", "sasl.mechanism", "PLAIN", "sasl.username", "app", "sasl.password", "app"}
			o := control.Options{Outbox: "shop", Lanes: 2, Table: "t", Flows: flows}
			var granted []string
			apply := func(hint string) {
				require.NotContains(t, granted, hint, "it was carried out and did not help")
				granted = append(granted, hint)
				grant(t, seed, hint)
			}
			all := kafkatest.NewOwners()
			var r *running
			for {
				r = startGroup(t, seed, o, kafkatest.NewKeeper(t, all, "a"), conn.Options{}, user...)
				if err := r.RefusedOr(t, func() bool { return r.owns(0) && r.owns(1) }); err == nil {
					break
				} else {
					apply(diagnosis.As(err).Fix.String())
				}
			}
			sinks := map[int]func() event.Writer{
				0: func() event.Writer {
					return open(t, clustertest.Access(t, kafkatest.Properties(seed, user...)), conn.Options{})
				},
				1: func() event.Writer { return openTx(t, seed, r, conn.Options{}, user...) },
			}
			for {
				result := kafkatest.SendNow(t, sinks[flows](), kafkatest.Row("orders", "k", "v", 1))[0]
				if result.Failure == nil {
					break
				}
				apply(result.Failure.Hint.String())
			}
			t.Log(strings.Join(granted, "\n"))
			require.LessOrEqual(t, len(granted), 4)
		})
	}
}

var grantForm = regexp.MustCompile(`^add the ACL: kafka-acls\.sh --bootstrap-server \S+ --command-config CLIENT_PROPERTIES_FILE --add --allow-principal '([^']+)'((?: --operation \w+)+) --(topic|group|transactional-id) '([^']+)'( --resource-pattern-type prefixed)?$`)

// grant applies a kafka-acls.sh command.
func grant(t *testing.T, seed, hint string) {
	t.Helper()
	m := grantForm.FindStringSubmatch(hint)
	require.NotNil(t, m, "not a grant: %s", hint)
	acls := kadm.NewACLs().Allow(m[1]).AllowHosts("*").ResourcePatternType(kadm.ACLPatternLiteral)
	if m[5] != "" {
		acls.ResourcePatternType(kadm.ACLPatternPrefixed)
	}
	switch m[3] {
	case "topic":
		acls.Topics(m[4])
	case "group":
		acls.Groups(m[4])
	default:
		acls.TransactionalIDs(m[4])
	}
	var ops []kadm.ACLOperation
	for op := range strings.SplitSeq(strings.TrimPrefix(m[2], " --operation "), " --operation ") {
		operation, known := map[string]kadm.ACLOperation{"Read": kadm.OpRead, "Write": kadm.OpWrite, "Create": kadm.OpCreate, "Describe": kadm.OpDescribe,
			"DescribeConfigs": kadm.OpDescribeConfigs}[op]
		require.True(t, known, op)
		ops = append(ops, operation)
	}
	acls.Operations(ops...)
	adm := kadm.NewClient(kafkatest.Client(t, seed, kgo.SASL(plain.Auth{User: "admin", Pass: "admin"}.AsMechanism())))
	results, err := adm.CreateACLs(t.Context(), acls)
	require.NoError(t, err)
	for _, r := range results {
		require.NoError(t, r.Err)
	}
}
