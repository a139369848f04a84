//go:build synctests

package sim

import (
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// drawMembership chooses how relays are members of their group. What is drawn against one protocol's requests is meant
// for those of the other where they have another name.
func (s *scenario) drawMembership() {
	d := s.draw("membership")
	s.static, s.consumer = d.sometimes(0.2), d.sometimes(0.2)
	if slices.Contains(s.tolls, straggle) || slices.Contains(s.tolls, twice) { // a late JoinGroup takes a static member's place, on brokers too: its relay ends
		s.static = false
	}
	if s.story == displaced { // which is about JoinGroup
		s.static, s.consumer = false, false
	}
	if !s.consumer {
		return
	}
	for i := range s.aims {
		s.aims[i] = int16(heartbeatOf(kmsg.Key(s.aims[i])))
	}
	for i := range s.holes {
		s.holes[i].key = int16(heartbeatOf(kmsg.Key(s.holes[i].key)))
	}
	for i := range s.refusals {
		r := &s.refusals[i]
		r.key = heartbeatOf(r.key)
		switch {
		case r.err == kerr.IllegalGeneration && r.key == kmsg.ConsumerGroupHeartbeat:
			r.err = kerr.FencedMemberEpoch
		case r.err == kerr.IllegalGeneration || r.err == kerr.RebalanceInProgress:
			r.err = kerr.StaleMemberEpoch
		}
	}
}

// heartbeatOf is the one request of group.protocol: consumer for all that members of the other protocol ask about.
func heartbeatOf(key kmsg.Key) kmsg.Key {
	switch key {
	case kmsg.JoinGroup, kmsg.SyncGroup, kmsg.Heartbeat, kmsg.LeaveGroup:
		return kmsg.ConsumerGroupHeartbeat
	}
	return key
}

// ghosts is how long a member may be there that is none any more: with group.protocol: consumer a join that comes late
// makes one, until its session is over.
func (s *scenario) ghosts() time.Duration {
	if s.consumer && slices.Contains(s.tolls, straggle) {
		return 10*time.Second + s.session
	}
	return 0
}

// groupSettings are the brokers'.
func (s *scenario) groupSettings() kfake.Opt {
	return kfake.BrokerConfigs(map[string]string{"group.consumer.session.timeout.ms": fmt.Sprint(s.session.Milliseconds()),
		"group.consumer.heartbeat.interval.ms": "400"})
}

// groupProperties are a relay's.
func (s *scenario) groupProperties(relay string, into map[string]string) map[string]string {
	if s.consumer {
		into["group.protocol"] = "consumer"
	}
	if s.static {
		into["group.instance.id"] = relay
	}
	return into
}
