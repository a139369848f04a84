package lanes

import (
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"github.com/postrider/postrider/relay/internal/event"
	"github.com/postrider/postrider/relay/internal/kafka/control"
	"github.com/postrider/postrider/relay/internal/kafka/progress"
)

// phase is how far this relay has come with a lane.
type phase int

const (
	unowned  phase = iota
	claiming       // The engine reads the lane, but its transactions wait until the offset names this relay.
	owned          // Its transactions may commit. A revoked lane stays in this phase while it drains.
)

// lane is what this relay knows of one lane.
type lane struct {
	phase      phase
	assignedAt time.Time // zero unless the group has assigned the lane to this relay
	inTakeover bool      // The running takeover includes it, and it has not been lost since that began.

	ledger     *ledger // Each takeover starts a new one.
	low        string
	committed  control.Commit // by the committer, most recently
	committing bool           // The committer has sent a commit whose outcome is not final.
}

func (l *lane) assigned() bool { return !l.assignedAt.IsZero() }

// session is the part of the group's client that knows the present membership.
type session interface {
	GroupMetadata() (memberID string, generation int32)
}

// Ownership is the state of this relay's membership and of each lane. It is safe for concurrent use, and does no I/O.
//
// The broker checks that a commit comes from a member of the current generation, but not that the member owns the
// partition. So a transaction must commit with a generation in which the lane was this relay's, and only the group's
// callbacks show that. Between two of them the client may have rejoined, even under another member id, while the lanes
// went to another relay and came back. The membership is therefore recorded only in callbacks, and a new member id means
// that every lane was lost.
type Ownership struct {
	topic    *control.Topic
	hooks    Hooks                    // called with mu held, and so one at a time; may be nil
	identity func() progress.Metadata // the fields that all lanes have in common
	outdated chan struct{}            // signals that a ledger has become outdated

	mu             sync.Mutex
	lanes          map[int32]*lane
	session        session
	member         control.Member
	rejected       int32         // a generation that the broker has rejected, or -1
	reported       int32         // the generation of the latest Hooks.Rebalanced
	changed        chan struct{} // closed and replaced when the membership or a phase changes
	cancelTakeover context.CancelFunc
	inlineNumber   uint64 // of the latest transaction with inline progress
	inlineDisabled bool
}

func newOwnership(topic *control.Topic, hooks Hooks, identity func() progress.Metadata) *Ownership {
	return &Ownership{topic: topic, hooks: hooks, identity: identity, outdated: make(chan struct{}, 1),
		lanes: map[int32]*lane{}, member: control.NoMember, rejected: -1, changed: make(chan struct{}), cancelTakeover: func() {}}
}

// lane, notify, where and currentMember are called with mu held.
func (o *Ownership) lane(number int32) *lane {
	if o.lanes[number] == nil {
		o.lanes[number] = &lane{}
	}
	return o.lanes[number]
}

func (o *Ownership) notify() {
	close(o.changed)
	o.changed = make(chan struct{})
}

func (o *Ownership) where(matches func(*lane) bool) (numbers []int32) {
	for number, l := range o.lanes {
		if matches(l) {
			numbers = append(numbers, number)
		}
	}
	slices.Sort(numbers)
	return numbers
}

// currentMember makes one exception to recording the membership in callbacks. Under KIP-848 the epoch advances without
// a callback, and brokers before 4.3 accept only the newest. That is safe, because the epoch never passes a pending
// revocation, and an evicted member loses its lanes before it rejoins.
func (o *Ownership) currentMember() control.Member {
	if o.topic.Conn.Config.ConsumerProtocol && o.session != nil && o.member.ID != "" {
		if id, epoch := o.session.GroupMetadata(); id == o.member.ID {
			o.member.Generation = epoch
		}
	}
	return o.member
}

func (o *Ownership) inPhase(p phase) []int32 {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.where(func(l *lane) bool { return l.phase == p })
}

func (o *Ownership) lastMember() control.Member {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.member
}

// Owns reports whether the engine works on a lane.
func (o *Ownership) Owns(number int32) bool {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.lane(number).phase != unowned
}

// Settled reports whether this relay is a member, and owns every lane that is assigned to it.
func (o *Ownership) Settled() bool {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.member.ID != "" && len(o.where(needsTakeover)) == 0
}

func needsTakeover(l *lane) bool { return l.assigned() && l.phase != owned }

// AwaitOwned is AwaitMember for a transaction that has sent nothing yet, and so has no use for the membership.
func (o *Ownership) AwaitOwned(ctx context.Context, lanes []int32) error {
	_, err := o.AwaitMember(ctx, lanes)
	return err
}

// AwaitMember returns the membership under which this relay owns all the lanes, or control.ErrNotOwner. It waits a few
// seconds while a lane is being claimed, or while the generation is one that the broker has rejected.
func (o *Ownership) AwaitMember(ctx context.Context, lanes []int32) (control.Member, error) {
	limited, cancel := context.WithTimeout(ctx, o.topic.Conn.Stretch(5*time.Second))
	defer cancel()
	for {
		o.mu.Lock()
		m, changed := o.currentMember(), o.changed
		wait, mine := m.Generation == o.rejected, true
		for _, number := range lanes {
			wait = wait || o.lane(number).phase == claiming
			mine = mine && o.lane(number).phase != unowned
		}
		o.mu.Unlock()
		switch {
		case !mine || m.ID == "" || m.Generation < 0: // Brokers do not fence a commit that names no member.
			return m, control.ErrNotOwner
		case !wait:
			return m, nil
		}
		select {
		case <-changed:
		case <-time.After(20 * time.Millisecond): // An epoch advances without a callback.
		case <-limited.Done():
			if ctx.Err() != nil {
				return m, ctx.Err()
			}
			o.allowRetry(m)
			return m, errors.New("the group is still rebalancing")
		}
	}
}

// Rejected makes AwaitMember wait for the generation after m.
func (o *Ownership) Rejected(m control.Member) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if m.ID == o.member.ID {
		o.rejected = m.Generation
	}
}

// allowRetry undoes Rejected if no other generation has followed, because the wait for one could last forever.
func (o *Ownership) allowRetry(m control.Member) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if m.ID == o.member.ID && m.Generation == o.rejected {
		o.rejected = -1
	}
}

// observe records the membership under which a callback runs, with mu held. It returns the lanes that were lost unnoticed.
func (o *Ownership) observe(s session, moved []int32) (lost []int32) {
	id, generation := s.GroupMetadata()
	if o.member.ID != "" && id != o.member.ID {
		lost = o.loseAll()
		for _, l := range o.lanes {
			if l.assigned() {
				l.assignedAt = time.Now() // It needs another takeover.
			}
		}
	}
	now := control.Member{ID: id, Generation: generation}
	if now != o.member {
		o.rejected = -1
	}
	// KIP-848 can move lanes without a new epoch.
	if generation != o.reported || o.topic.Conn.Config.ConsumerProtocol && len(moved) > 0 {
		if o.reported = generation; o.hooks != nil {
			o.hooks.Rebalanced()
		}
		if o.topic.Flows > 0 {
			o.topic.ScheduleFencing()
		}
	}
	o.session, o.member = s, now
	o.notify()
	return lost
}

// loseAll returns the lanes that were owned, with mu held. A takeover gives up those that it was claiming by itself.
func (o *Ownership) loseAll() (lost []int32) {
	lost = o.where(func(l *lane) bool { return l.phase == owned })
	for _, l := range o.lanes {
		l.phase, l.inTakeover = unowned, false
	}
	o.cancelTakeover()
	return lost
}

// assign handles the callback for assigned lanes.
func (o *Ownership) assign(s session, lanes []int32) (lost []int32) {
	o.mu.Lock()
	defer o.mu.Unlock()
	lost = o.observe(s, lanes)
	for _, number := range lanes {
		o.lane(number).assignedAt = time.Now()
	}
	return lost
}

// revoke handles the callback for revoked lanes. Those to drain stay owned until release.
func (o *Ownership) revoke(s session, lanes []int32) (lost, drain []int32) {
	o.mu.Lock()
	defer o.mu.Unlock()
	lost = o.observe(s, lanes)
	for _, number := range lanes {
		l := o.lane(number)
		if l.assignedAt = (time.Time{}); l.phase == owned {
			drain = append(drain, number)
		}
		o.cancelTakeover()
	}
	slices.Sort(drain)
	return lost, drain
}

// release ends the ownership of drained lanes.
func (o *Ownership) release(lanes []int32) {
	o.mu.Lock()
	defer o.mu.Unlock()
	for _, number := range lanes {
		l := o.lane(number)
		l.phase, l.ledger, l.committed = unowned, nil, control.Commit{}
	}
	o.notify()
}

// abandon gives up every lane at once, and returns those that were owned.
func (o *Ownership) abandon() []int32 {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.unassignAll()
}

// evict handles the callback for a lost membership.
func (o *Ownership) evict() (lost []int32) {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.member = control.NoMember
	return o.unassignAll()
}

func (o *Ownership) unassignAll() []int32 {
	for _, l := range o.lanes {
		l.assignedAt = time.Time{}
	}
	defer o.notify()
	return o.loseAll()
}

// reset forgets what belonged to a control topic that was deleted.
func (o *Ownership) reset() {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.session, o.member, o.rejected, o.reported = nil, control.NoMember, -1, 0
	for _, l := range o.lanes {
		*l = lane{committing: l.committing}
	}
	o.notify()
}

// assignment returns the lanes to claim when rejoining, and the generation in which they were assigned. There are none if
// the client has become another member since.
func (o *Ownership) assignment() (lanes []int32, generation int32, isMember bool) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.session == nil || o.member.ID == "" {
		return nil, -1, false
	}
	if id, _ := o.session.GroupMetadata(); id != o.member.ID {
		return nil, -1, false
	}
	return o.where((*lane).assigned), o.member.Generation, true
}

// beginTakeover returns the lanes that need one. Its context ends when any lane is revoked or lost.
func (o *Ownership) beginTakeover(ctx context.Context) (attempt context.Context, lanes []int32, m control.Member) {
	o.mu.Lock()
	defer o.mu.Unlock()
	lanes = o.where(needsTakeover)
	for _, number := range lanes {
		o.lanes[number].inTakeover = true
	}
	attempt, o.cancelTakeover = context.WithCancel(ctx)
	return attempt, lanes, o.currentMember()
}

// beginClaim starts each lane's ledger at the end of its partition.
func (o *Ownership) beginClaim(taken []event.TakenLane, ends map[int32]control.Edge) {
	o.mu.Lock()
	defer o.mu.Unlock()
	for _, t := range taken {
		l := o.lane(t.Lane)
		l.phase, l.ledger, l.low = claiming, &ledger{next: ends[t.Lane].Offset}, t.Low
	}
}

// endClaim makes the lanes owned if their offsets were committed as m. It returns those that the engine must give up again.
func (o *Ownership) endClaim(lanes []int32, m control.Member, committed bool) (lost, drain []int32) {
	o.mu.Lock()
	defer o.mu.Unlock()
	var longest time.Duration
	for _, number := range lanes {
		l := o.lane(number)
		switch l.phase = unowned; {
		case o.member.ID != m.ID || !l.inTakeover:
			lost = append(lost, number)
		case !committed || !l.assigned(): // A revocation waits for the takeover, so there is time to drain.
			drain = append(drain, number)
		default:
			l.phase, longest = owned, max(longest, time.Since(l.assignedAt))
		}
	}
	if n := len(lanes) - len(lost) - len(drain); n > 0 && o.hooks != nil {
		o.hooks.TookOver(n, longest)
	}
	o.notify()
	return lost, drain
}

func (o *Ownership) endTakeover() {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.cancelTakeover()
	for _, l := range o.lanes {
		l.inTakeover = false
	}
	o.notify()
}

// awaitTakeover waits until the running takeover includes none of the lanes.
func (o *Ownership) awaitTakeover(ctx context.Context, lanes []int32) {
	for ctx.Err() == nil {
		o.mu.Lock()
		busy, changed := slices.ContainsFunc(lanes, func(number int32) bool { return o.lane(number).inTakeover }), o.changed
		o.mu.Unlock()
		if !busy {
			return
		}
		select {
		case <-changed:
		case <-ctx.Done():
		}
	}
}
