package lanes

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"slices"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/postrider/postrider/relay/internal/event"
)

// balancer is the cooperative sticky assignor over some of the members. The others are standbys.
type balancer struct {
	kgo.GroupBalancer
	group *Group
}

// JoinGroupMetadata implements kgo.GroupBalancer. A member claims only the lanes that a callback has assigned, with the
// generation of that callback. The library would claim what it last knew, with the generation that it has just joined. A relay
// that was evicted, rejoined as a new member and was interrupted before its assignment could then be given lanes in which their
// owner is still sending.
func (b balancer) JoinGroupMetadata(topics []string, _ map[string][]int32, _ int32) []byte {
	var claimed map[string][]int32
	lanes, generation, isMember := b.group.Ownership.assignment()
	if isMember {
		claimed = map[string][]int32{b.group.topic.Name: lanes}
	}
	return b.group.standby.offer().appendTo(b.GroupBalancer.JoinGroupMetadata(topics, claimed, generation))
}

// MemberBalancer implements kgo.GroupBalancer. It treats a standby as a member that has unsubscribed, so the library still
// withholds a lane from its new owner until the old one has released it.
func (b balancer) MemberBalancer(members []kmsg.JoinGroupResponseMember) (kgo.GroupMemberBalancer, map[string]struct{}, error) {
	balance, topics, err := b.GroupBalancer.MemberBalancer(members)
	consumers, ok := balance.(*kgo.ConsumerBalancer)
	if err != nil || !ok {
		return balance, topics, err
	}
	var candidates []candidate
	consumers.EachMember(func(m *kmsg.JoinGroupResponseMember, meta *kmsg.ConsumerMemberMetadata) {
		owner := slices.ContainsFunc(meta.OwnedPartitions, func(p kmsg.ConsumerMemberMetadataOwnedPartition) bool { return len(p.Partitions) > 0 })
		candidates = append(candidates, candidate{m.MemberID, parseOffer(m.ProtocolMetadata), owner})
	})
	standbys := chooseStandbys(candidates)
	consumers.EachMember(func(m *kmsg.JoinGroupResponseMember, meta *kmsg.ConsumerMemberMetadata) {
		if slices.Contains(standbys, m.MemberID) {
			meta.Topics = nil
		}
	})
	return consumers, topics, nil
}

// offer is what a member tells the group's leader when it joins.
type offer struct {
	active       int  // It wants this many relays to hold lanes.
	unable       bool // It has lost its database, or its work keeps failing.
	woken        bool // Its process calls Wake, which only helps a relay that has lanes.
	manyOutboxes bool // Its process is in the groups of other outboxes too.
}

// An offer follows the member's metadata, where brokers and other releases ignore it. It consists of this marker, two bytes
// for offer.active, and one of flags. Their fourth bit is taken, because 0.4.0 sets it.
const offerMarker = "postrider1"

func (o *offer) flags() []*bool {
	return []*bool{&o.unable, &o.woken, &o.manyOutboxes}
}

func (o offer) appendTo(metadata []byte) []byte {
	var flags byte
	for bit, set := range o.flags() {
		if *set {
			flags |= 1 << bit
		}
	}
	return append(binary.BigEndian.AppendUint16(append(metadata, offerMarker...), uint16(o.active)), flags)
}

func parseOffer(metadata []byte) (o offer) {
	at := len(metadata) - 3
	if at < 0 || !bytes.HasSuffix(metadata[:at], []byte(offerMarker)) {
		return offer{}
	}
	o.active = int(binary.BigEndian.Uint16(metadata[at:]))
	for bit, set := range o.flags() {
		*set = metadata[at+2]&(1<<bit) != 0
	}
	return o
}

// candidate is a member as the leader sees it.
type candidate struct {
	id string
	offer
	owner bool // It holds lanes now.
}

// chooseStandbys returns the members that get no lanes.
func chooseStandbys(members []candidate) (standbys []string) {
	active, able := 1, 0
	for _, m := range members {
		active = max(active, m.active)
		if !m.unable {
			able++
		}
	}
	if able > 0 {
		active = min(active, able)
	}
	slices.SortFunc(members, func(a, b candidate) int {
		return cmp.Or(
			trueFirst(!a.unable, !b.unable),
			trueFirst(a.unable && a.owner, b.unable && b.owner), // If all are unable, a move gains nothing.
			cmp.Compare(b.active, a.active),                     // A relay that has asked for help must stay to judge it.
			// Among many outboxes only the hash counts. The relay that starts first would otherwise keep them all.
			trueFirst(a.woken && !a.manyOutboxes, b.woken && !b.manyOutboxes),
			trueFirst(a.owner && !a.manyOutboxes, b.owner && !b.manyOutboxes),
			cmp.Compare(event.HashEvent(a.id), event.HashEvent(b.id)), // A member id has a random part.
		)
	})
	for _, m := range members[min(active, len(members)):] {
		standbys = append(standbys, m.id)
	}
	return standbys
}

func trueFirst(a, b bool) int {
	switch {
	case a == b:
		return 0
	case a:
		return -1
	}
	return 1
}
