package lanes

import (
	"fmt"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/postrider/postrider/relay/internal/kafka/control"
)

func TestChooseStandbys(t *testing.T) {
	one := offer{active: 1}
	for name, c := range map[string]struct {
		a, b     candidate
		standbys []string
	}{
		"a relay that joins changes nothing": {candidate{offer: one, owner: true}, candidate{offer: one}, []string{"b"}},
		"one wants help":                     {candidate{offer: offer{active: 2}, owner: true}, candidate{offer: one}, nil},
		"the owner has lost its database":    {candidate{offer: offer{active: 1, unable: true, woken: true}, owner: true}, candidate{offer: one}, []string{"a"}},
		"all have lost the database":         {candidate{offer: offer{active: 1, unable: true}, owner: true}, candidate{offer: offer{active: 1, unable: true}}, []string{"b"}},
		"all fail, and the other is woken":   {candidate{offer: offer{active: 1, unable: true}, owner: true}, candidate{offer: offer{active: 1, unable: true, woken: true}}, []string{"b"}},
		"all fail among many outboxes":       {candidate{offer: offer{active: 1, unable: true, manyOutboxes: true}, owner: true}, candidate{offer: offer{active: 1, unable: true, manyOutboxes: true}}, []string{"b"}},
		"a failing relay is no help":         {candidate{offer: offer{active: 2}, owner: true}, candidate{offer: offer{active: 1, unable: true}}, []string{"b"}},
		"both owners fail":                   {candidate{offer: offer{active: 2, unable: true}, owner: true}, candidate{offer: offer{active: 2, unable: true}, owner: true}, nil},
		"only the other one is woken":        {candidate{offer: one, owner: true}, candidate{offer: offer{active: 1, woken: true}}, []string{"a"}},
		"both are woken":                     {candidate{offer: offer{active: 1, woken: true}, owner: true}, candidate{offer: offer{active: 1, woken: true}}, []string{"b"}},
	} {
		t.Run(name, func(t *testing.T) {
			for i := range 20 { // The hash of the ids must not matter.
				a, b := c.a, c.b
				a.id, b.id = fmt.Sprint("a", i), fmt.Sprint("b", i)
				var got []string
				for _, id := range chooseStandbys([]candidate{a, b}) {
					got = append(got, id[:1])
				}
				require.Equal(t, c.standbys, got)
			}
		})
	}
}

func TestChooseStandbys_SpreadsManyOutboxesOverTheRelays(t *testing.T) {
	outboxes := map[string]int{}
	for outbox := range 300 {
		var members []candidate
		for i, name := range []string{"a", "b", "c"} { // The first has started first, and has them all.
			members = append(members, candidate{fmt.Sprintf("%s-%08x", name, uint32(outbox*3+i)*2654435761), offer{active: 1, manyOutboxes: true}, i == 0})
		}
		standbys := chooseStandbys(members)
		for _, m := range members {
			if !slices.Contains(standbys, m.id) {
				outboxes[m.id[:1]]++
			}
		}
	}
	for _, name := range []string{"a", "b", "c"} {
		require.InDelta(t, 100, outboxes[name], 30)
	}
}

func TestBalancer_WithholdsLanesUntilTheNewStandbyHasReleasedThem(t *testing.T) {
	const topic = "x.postrider"
	sticky := kgo.CooperativeStickyBalancer()
	assign := func(held []int32) map[string][]int32 {
		members := []kmsg.JoinGroupResponseMember{
			{MemberID: "a", ProtocolMetadata: offer{active: 1, unable: true}.appendTo(sticky.JoinGroupMetadata([]string{topic}, map[string][]int32{topic: held}, 3))},
			{MemberID: "b", ProtocolMetadata: offer{active: 1}.appendTo(sticky.JoinGroupMetadata([]string{topic}, nil, 3))},
		}
		b, _, err := balancer{GroupBalancer: sticky}.MemberBalancer(members)
		require.NoError(t, err)
		plan, err := b.(kgo.GroupMemberBalancerOrError).BalanceOrError(map[string]int32{topic: 4})
		require.NoError(t, err)
		lanes := map[string][]int32{}
		for _, a := range plan.IntoSyncAssignment() {
			topics, err := sticky.ParseSyncAssignment(a.MemberAssignment)
			require.NoError(t, err)
			lanes[a.MemberID] = topics[topic]
		}
		require.Len(t, lanes, 2)
		return lanes
	}
	first := assign(control.AllLanes(4))
	require.Empty(t, first["a"])
	require.Empty(t, first["b"])
	require.ElementsMatch(t, control.AllLanes(4), assign(nil)["b"])
}

func FuzzOffer(f *testing.F) {
	f.Add(kgo.CooperativeStickyBalancer().JoinGroupMetadata([]string{"x.postrider"}, nil, 1), uint16(3), true, false, true)
	f.Add([]byte(offerMarker), uint16(1000), false, true, false)
	f.Fuzz(func(t *testing.T, metadata []byte, active uint16, down, woken, many bool) {
		require.GreaterOrEqual(t, parseOffer(metadata).active, 0)
		o := offer{int(active), down, woken, many}
		require.Equal(t, o, parseOffer(o.appendTo(metadata)))
	})
}
