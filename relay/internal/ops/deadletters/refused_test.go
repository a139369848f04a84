package deadletters

import (
	"crypto/rand"
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/sasl/plain"

	"github.com/postrider/postrider/inbox/consumer"
	"github.com/postrider/postrider/internal/base/diagnosis"
	"github.com/postrider/postrider/relay/internal/tests/testtopic"
)

// TestRun_TooLarge: a letter that the group's topic does not take is named and stays open; it does not keep those before it
// from being replayed, though the broker refuses them together.
func TestRun_TooLarge(t *testing.T) {
	t.Parallel()
	x := newRig(t, realBroker(t), 1) // the one in the process takes any size
	small := "1000"
	testtopic.Create(t, kadm.NewClient(x.c), x.group+replaySuffix, 1, map[string]*string{"max.message.bytes": &small})
	x.dead(t, "fits", "ORD-1")
	large := make([]byte, 2000)
	_, _ = rand.Read(large) // does not compress
	require.NoError(t, x.c.ProduceSync(t.Context(), &kgo.Record{Topic: x.name, Value: large, Headers: []kgo.RecordHeader{
		{Key: "event_id", Value: []byte("large")}, {Key: consumer.HeaderClass, Value: []byte("permanent")}, {Key: consumer.HeaderGroup, Value: []byte(x.group)}}}).FirstErr())
	res, err := x.Run(t.Context(), Act{Do: Replayed, By: "ann"})
	require.Equal(t, 1, res.Done)
	require.Equal(t, diagnosis.Conflict, diagnosis.As(err).Kind)
	require.ErrorContains(t, err, x.name+"-0-1: is larger than topic "+x.group+".replay allows")
	require.Equal(t, []string{"large"}, x.ids(t, Filter{}))
	require.Equal(t, []string{"fits"}, eventIDs(committed(t, x, x.group+replaySuffix)))
}

// TestRun_CompactedReplayTopic: it would lose all events of a key but the last, so nothing is written to it.
func TestRun_CompactedReplayTopic(t *testing.T) {
	t.Parallel()
	brokers(t, func(t *testing.T, at seeds) {
		x := newRig(t, at, 1)
		both := "delete,compact"
		testtopic.Create(t, kadm.NewClient(x.c), x.group+replaySuffix, 1, map[string]*string{"cleanup.policy": &both})
		x.dead(t, "a", "ORD-1")
		_, err := x.Run(t.Context(), Act{Do: Replayed, By: "ann"})
		require.Equal(t, diagnosis.Conflict, diagnosis.As(err).Kind)
		require.ErrorContains(t, err, "topic "+x.group+".replay: is compacted")
		require.Equal(t, []string{"a"}, x.ids(t, Filter{}))
	})
}

// TestRun_Rights: what may not be done is told with the right that is missing, and looking needs no more than Read.
func TestRun_Rights(t *testing.T) {
	t.Parallel()
	allow := func(kind kmsg.ACLResourceType, name string, op kmsg.ACLOperation) kfake.ACL {
		return kfake.ACL{Principal: "User:ann", Allow: true, Resource: kind, Name: name, Pattern: kmsg.ACLResourcePatternTypeLiteral, Operation: op}
	}
	topic := kmsg.ACLResourceTypeTopic
	for _, c := range []struct {
		acls   []kfake.ACL
		list   string // what the error says; empty: none
		replay string
	}{
		{nil, "this user is not authorized to use it (TOPIC_AUTHORIZATION_FAILED); to view records, grant Read on it", "to view records, grant Read on it"},
		{[]kfake.ACL{allow(topic, "points.dead", kmsg.ACLOperationRead)}, "", "transactional id points.dead.postrider: this user is not authorized to use it"},
		{[]kfake.ACL{
			allow(topic, "points.dead", kmsg.ACLOperationRead), allow(topic, "points.dead", kmsg.ACLOperationWrite),
			allow(kmsg.ACLResourceTypeTransactionalId, "points.dead.postrider", kmsg.ACLOperationWrite),
		}, "", "topic points.replay: does not exist, and this user is not authorized to create it"},
		{[]kfake.ACL{
			allow(topic, "points.dead", kmsg.ACLOperationRead), allow(topic, "points.dead", kmsg.ACLOperationWrite),
			allow(kmsg.ACLResourceTypeTransactionalId, "points.dead.postrider", kmsg.ACLOperationWrite),
			allow(topic, "points.replay", kmsg.ACLOperationWrite), allow(topic, "points.replay", kmsg.ACLOperationCreate),
		}, "", ""},
	} {
		opts := []kfake.Opt{kfake.NumBrokers(1), kfake.SeedTopics(1, "points.dead"), kfake.EnableSASL(), kfake.EnableACLs(),
			kfake.Superuser("PLAIN", "root", "root"), kfake.User("PLAIN", "ann", "ann", c.acls...)}
		cluster, err := kfake.NewCluster(opts...)
		require.NoError(t, err)
		t.Cleanup(cluster.Close)
		at := seeds(cluster.ListenAddrs()[0])
		root, err := at.Client(kgo.SASL(plain.Auth{User: "root", Pass: "root"}.AsMechanism()))
		require.NoError(t, err)
		require.NoError(t, root.ProduceSync(t.Context(), &kgo.Record{Topic: "points.dead", Headers: []kgo.RecordHeader{
			{Key: "event_id", Value: []byte("a")}, {Key: consumer.HeaderClass, Value: []byte("permanent")}, {Key: consumer.HeaderGroup, Value: []byte("points")}}}).FirstErr())
		root.Close()

		x, err := New(asAnn{at}, "points.dead")
		require.NoError(t, err)
		t.Cleanup(x.Close)
		_, _, err = x.List(t.Context(), Filter{}, 1)
		permission(t, err, c.list)
		_, err = x.Run(t.Context(), Act{Do: Replayed, By: "ann"})
		permission(t, err, c.replay)
	}
}

func permission(t *testing.T, err error, want string) {
	t.Helper()
	if want == "" {
		require.NoError(t, err)
		return
	}
	require.ErrorContains(t, err, want)
	require.Equal(t, diagnosis.Permission, diagnosis.As(err).Kind)
}

// asAnn are the clients of a user who has few rights.
type asAnn struct{ seeds }

func (a asAnn) Client(more ...kgo.Opt) (*kgo.Client, error) {
	return a.seeds.Client(append(more, kgo.SASL(plain.Auth{User: "ann", Pass: "ann"}.AsMechanism()))...)
}
