package binding

import (
	"context"
	"sync"
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/postrider/postrider/relay/internal/event"
	"github.com/postrider/postrider/relay/internal/kafka/control"
	"github.com/postrider/postrider/relay/internal/kafka/progress"
	"github.com/postrider/postrider/relay/internal/source/db/position"
	"github.com/postrider/postrider/relay/internal/source/lineage"
	"github.com/postrider/postrider/relay/internal/tests/kafkatest"
)

// An at-least-once relay saves no progress itself, but it may follow a relay that did.
func TestAdmit_AtLeastOnceRelayRefusesProgressOfANewerRelease(t *testing.T) {
	t.Parallel()
	seed := kafkatest.Cluster(t).ListenAddrs()[0]
	g := guardAt(t, seed, "mine", false)
	require.Zero(t, g.topic.Flows)
	require.NoError(t, g.topic.Prepare(t.Context()))
	metadata := progress.Metadata{Format: progress.Format,
		Binding: lineage.Binding{Table: "t", Origin: &position.Origin{Server: "db", Last: position.Witness{Row: "1"}}}}
	require.NoError(t, g.topic.CommitOffsets(t.Context(), control.NoMember, map[int32]control.Commit{0: {Metadata: metadata.Encode()}}))
	d, err := g.decideStart(t.Context())
	require.NoError(t, err)
	require.Equal(t, lineage.NoSearch, d.Search, "the row is sent again, so it needs no search")

	newer := &kgo.Record{Topic: g.topic.Name, Key: []byte("0/0"), Value: []byte{7, 0, 0}}
	client := kafkatest.Client(t, seed, kgo.TransactionalID("newer"))
	require.NoError(t, client.BeginTransaction())
	require.NoError(t, client.ProduceSync(t.Context(), newer).FirstErr())
	require.NoError(t, client.EndTransaction(t.Context(), kgo.TryCommit))
	require.ErrorContains(t, g.Admit(t.Context()), "written by a newer version of the relay")
}

// restartedServer has been restarted since the binding was written.
type restartedServer struct{}

func (restartedServer) Origin(context.Context) (position.Origin, error) {
	return position.Origin{Server: "db", Started: 2}, nil
}
func (restartedServer) Contradicts(context.Context, position.Origin) (bool, error) { return false, nil }

// unmarkedTable shows its last published event as unsent.
type unmarkedTable struct{ restartedServer }

func (unmarkedTable) Identity(context.Context) (string, error)                  { return "t", nil }
func (unmarkedTable) Continues(context.Context, position.Witness) (bool, error) { return false, nil }
func (unmarkedTable) Row(context.Context, string) (*event.EventRow, error)      { return nil, nil }
func (unmarkedTable) Waiting(context.Context) ([]event.EventRow, error)         { return nil, nil }

func (unmarkedTable) Find(context.Context, position.Witness) (lineage.Finding, error) {
	return lineage.Unmarked, nil
}

func guardAt(t *testing.T, seed, address string, noLanes bool) *Guard {
	return New(newGuard(t, seed, "t").topic, lineage.NewSite("t", lineage.Options{NoLanes: noLanes,
		Table: unmarkedTable{}, Addresses: lineage.NewAddresses(address, []string{address}, nil)}))
}

// Relays may each reach the database under an address of their own, as through sidecar proxies.
func TestAdmit_WaitsForRunningRelaysToFollowARestartOfTheServer(t *testing.T) {
	t.Parallel()
	k := kafkatest.Cluster(t)
	seed := k.ListenAddrs()[0]
	g := guardAt(t, seed, "mine", false)
	require.NoError(t, g.topic.Prepare(t.Context()))
	commit := func(m control.Member, origin position.Origin) error {
		metadata := progress.Metadata{Format: progress.Format, Run: "other", Binding: lineage.Binding{Table: "t", Origin: &origin}}
		return g.topic.CommitOffsets(t.Context(), m, map[int32]control.Commit{0: {Metadata: metadata.Encode()}})
	}
	require.NoError(t, commit(control.NoMember, position.Origin{Server: "db", Started: 1, Addresses: "theirs", Down: true}))
	require.ErrorContains(t, g.Check(t.Context()), "on a server at another address", "no relay can vouch for the server")

	joined := make(chan struct{})
	other := kafkatest.Client(t, seed, kgo.ConsumerGroup(g.topic.Name), kgo.ConsumeTopics(g.topic.Name), kgo.DisableAutoCommit(),
		kgo.OnPartitionsAssigned(func(context.Context, *kgo.Client, map[string][]int32) { close(joined) }))
	<-joined
	var member control.Member
	member.ID, member.Generation = other.GroupMetadata()
	var once sync.Once
	k.ControlKey(int16(kmsg.DescribeGroups), func(kmsg.Request) (kmsg.Response, error, bool) {
		once.Do(func() {
			go func() { _ = commit(member, position.Origin{Server: "db", Started: 2, Addresses: "theirs"}) }()
		})
		return nil, nil, false
	})
	require.NoError(t, g.Check(t.Context()))
}

func TestCheckLane_KeepsTheAddressesThatOnlyTheFormerOwnerKnew(t *testing.T) {
	t.Parallel()
	g := guardAt(t, kafkatest.Cluster(t).ListenAddrs()[0], "mine", false)
	_, err := g.site.Refresh(t.Context())
	require.NoError(t, err)
	for _, origin := range []position.Origin{{Server: "db", Started: 2, Addresses: "theirs"}, {Server: "db", Started: 1, Addresses: "left"}} {
		metadata := progress.Metadata{Format: progress.Format, Binding: lineage.Binding{Table: "t", Origin: &origin}}
		require.NoError(t, g.CheckLane(control.Offset{Metadata: metadata}))
	}
	require.Equal(t, position.Digest("mine")[:8]+" theirs", g.Current().Origin.Addresses)
}
