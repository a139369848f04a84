package lanes

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/postrider/postrider/relay/internal/event"
	"github.com/postrider/postrider/relay/internal/kafka/control"
	"github.com/postrider/postrider/relay/internal/kafka/settings"
)

type fakeSession control.Member

func (s *fakeSession) GroupMetadata() (string, int32) { return s.ID, s.Generation }

// The client learns a new membership before a callback says which lanes are left. The broker would accept a commit with
// that membership even if another relay had owned the lane in between.
func TestOwnership_CommitsOnlyWithAMembershipThatOwnedTheLane(t *testing.T) {
	t.Parallel()
	first := control.Member{ID: "a", Generation: 1}
	rebalanced, rejoined := control.Member{ID: "a", Generation: 2}, control.Member{ID: "b", Generation: 3}
	for name, c := range map[string]struct {
		consumerProtocol    bool
		next, untilCallback control.Member
	}{
		"new generation":         {false, rebalanced, first},
		"new member id":          {false, rejoined, first},
		"KIP-848, new epoch":     {true, rebalanced, rebalanced},
		"KIP-848, new member id": {true, rejoined, first},
	} {
		t.Run(name, func(t *testing.T) {
			o := offlineGroup(settings.Config{ConsumerProtocol: c.consumerProtocol}, discard).Ownership
			client, lanes := fakeSession(first), []int32{0}
			o.assign(&client, lanes)
			o.beginTakeover(t.Context())
			o.beginClaim([]event.TakenLane{{Lane: 0}}, nil)
			o.endClaim(lanes, first, true)
			o.endTakeover()

			client = fakeSession(c.next)
			member, err := o.AwaitMember(t.Context(), lanes)
			require.NoError(t, err)
			require.Equal(t, c.untilCallback, member)

			lost := o.assign(&client, nil)
			member, err = o.AwaitMember(t.Context(), lanes)
			if c.next == rejoined {
				require.Equal(t, lanes, lost)
				require.ErrorIs(t, err, control.ErrNotOwner)
			} else {
				require.Empty(t, lost)
				require.NoError(t, err)
				require.Equal(t, c.next, member)
			}
		})
	}
}
