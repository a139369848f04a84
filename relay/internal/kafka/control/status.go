package control

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/postrider/postrider/internal/base/diagnosis"
	"github.com/postrider/postrider/relay/internal/event"
	"github.com/postrider/postrider/relay/internal/kafka/conn"
	"github.com/postrider/postrider/relay/internal/kafka/progress"
	"github.com/postrider/postrider/relay/internal/task"
)

// LaneStatus is what the cluster knows of one lane.
type LaneStatus struct {
	Lane  int32  `json:"lane"`
	Relay string `json:"relay"` // the owner's relay.name; empty: nobody has it now
	Host  string `json:"host,omitempty"`
	Run   string `json:"run,omitempty"`  // names this run of the relay
	Flow  *int32 `json:"flow,omitempty"` // the owner's that sends it under load; none when it does not send in transactions
	Last  string `json:"last,omitempty"` // who committed the position: the owner, or the one before
	Low   string `json:"low,omitempty"`  // Store.Low: events below this row are settled
	// Progress is the offset in the control topic up to which transactions are known to be marked, End the topic's.
	Progress int64 `json:"progress"`
	End      int64 `json:"end"`
	// Unmarked is about how many transactions are not known to be marked, which a takeover would read. It grows while
	// the database accepts no marks; without transactions it is 0.
	Unmarked int64 `json:"unmarked"`
	// ProgressAt is when the newest transaction of the lane was made, by its relay's clock; none before the owner's first.
	ProgressAt *time.Time `json:"progress_at,omitempty"`
	// UnmarkedEvents counts published events whose mark the table has rejected. UnmarkedRow is the oldest of their rows.
	UnmarkedEvents int         `json:"unmarked_events,omitempty"`
	UnmarkedRow    event.RowID `json:"unmarked_row,omitempty"`

	member string // of a static member; see Members.Has
	group  Members
}

// Standby is a member of the group that has no lanes.
type Standby struct {
	Relay string `json:"relay"`
	Host  string `json:"host"`
}

// Standbys lists the relays that had no lanes when this status was read.
func Standbys(l LaneStatus) (standbys []Standby) {
	for _, m := range l.group {
		if len(m.Lanes) == 0 {
			standbys = append(standbys, Standby{Relay: RelayOf(m.Client), Host: m.Host})
		}
	}
	slices.SortFunc(standbys, func(a, b Standby) int { return cmp.Or(cmp.Compare(a.Relay, b.Relay), cmp.Compare(a.Host, b.Host)) })
	return standbys
}

// NoControlTopicError reports that a cluster has no control topic for an outbox: no relay has shared it by lanes yet, or
// the topic was deleted.
type NoControlTopicError struct {
	Topic  string
	Relays int // members of the group; they recreate the topic
}

func (e *NoControlTopicError) Error() string {
	if e.Relays == 0 {
		return fmt.Sprintf("control topic %s does not exist: no relay has run this outbox with claim: lanes yet, or the topic was deleted; the first relay to start creates it", e.Topic)
	}
	return fmt.Sprintf("control topic %s was deleted while in use (running relays: %d); they recreate it within seconds; if they do not, check their logs",
		e.Topic, e.Relays)
}

func (t *Topic) missing(ctx context.Context) error {
	members, err := t.Members(ctx)
	if err != nil {
		return err
	}
	return &NoControlTopicError{Topic: t.Name, Relays: len(members)}
}

// Status asks the cluster who owns which lane of an outbox. Without a control topic the error is a
// *NoControlTopicError, and without a response a Diagnosis. Unless request.timeout.ms is set, it gives up
// after 3 s without a response.
func (t *Topic) Status(ctx context.Context) ([]LaneStatus, error) {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	if !t.Conn.Config.RequestTimeoutSet {
		go t.cancelIfSilent(ctx, cancel)
	}
	lanes, err := t.status(ctx)
	if err != nil && errors.Is(context.Cause(ctx), errSilent) {
		if setup := diagnosis.As(err); setup == nil || conn.IsContext(setup.Err) {
			return nil, diagnosis.Unreachable.New("Kafka at "+strings.Join(t.Conn.Config.Seeds, ","), errSilent.Error()).
				Say("check the brokers and kafka.security.protocol\nto wait longer, set kafka.request.timeout.ms")
		}
	}
	return lanes, err
}

// maxSilence suits monitoring checks, which have time limits of their own. A distant cluster needs longer in all,
// but keeps responding.
const maxSilence = 3 * time.Second

var errSilent = fmt.Errorf("no response within %s", maxSilence)

func (t *Topic) cancelIfSilent(ctx context.Context, cancel context.CancelCauseFunc) {
	for wait := maxSilence; wait > 0; wait = maxSilence - time.Since(t.Conn.Network.LastResponse()) {
		if !task.Sleep(ctx, wait) {
			return
		}
	}
	cancel(errSilent)
}

func (t *Topic) status(ctx context.Context) ([]LaneStatus, error) {
	if err := t.Conn.Reach(ctx); err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, t.Conn.Stretch(t.Conn.Config.RequestTimeout))
	defer cancel()
	topic, adm := t.Name, t.Conn.Admin()
	ends, err := adm.ListEndOffsets(ctx, topic)
	if err != nil {
		return nil, t.Conn.Unreachable(ctx, err)
	}
	var lanes []LaneStatus
	for _, lane := range slices.Sorted(maps.Keys(ends[topic])) {
		end := ends[topic][lane]
		switch {
		case errors.Is(end.Err, kerr.UnknownTopicOrPartition):
			return nil, t.missing(ctx)
		case end.Err != nil:
			return nil, fmt.Errorf("look up the lanes: %w", end.Err)
		}
		lanes = append(lanes, LaneStatus{Lane: lane, Progress: -1, End: end.Offset})
	}
	if len(lanes) == 0 {
		return nil, t.missing(ctx)
	}
	if err := addOffsets(ctx, adm, topic, lanes); err != nil {
		return nil, err
	}
	return lanes, t.addOwners(ctx, lanes)
}

func addOffsets(ctx context.Context, adm *kadm.Client, topic string, lanes []LaneStatus) error {
	offsets, err := adm.FetchOffsets(ctx, topic)
	if err != nil && !errors.Is(err, kerr.GroupIDNotFound) {
		return fmt.Errorf("read lane positions: %w", err)
	}
	for i := range lanes {
		l := &lanes[i]
		o, ok := offsets.Lookup(topic, l.Lane)
		if !ok || o.Err != nil {
			continue
		}
		m := progress.ParseMetadata(o.Metadata)
		l.Progress, l.Low, l.Last, l.Run, l.member = o.At, m.Low, m.Relay, m.Run, m.Member
		l.Unmarked = int64(len(m.Inline)) + max(l.End-l.Progress, 0)/2 // A transaction marker follows each record.
		l.UnmarkedEvents, l.UnmarkedRow = m.Unmarked.Events, m.Unmarked.Oldest
		if m.At > 0 {
			at := time.UnixMilli(m.At).UTC()
			l.ProgressAt = &at
		}
		if m.Flows > 0 {
			flow := l.Lane % int32(m.Flows)
			l.Flow = &flow
		}
	}
	return nil
}

// addOwners adds the current assignment. Metadata of another run is the previous owner's, until the new one has taken over.
func (t *Topic) addOwners(ctx context.Context, lanes []LaneStatus) error {
	members, err := t.Members(ctx)
	if err != nil {
		return err
	}
	owned := map[int32]MemberInfo{}
	for _, m := range members {
		for _, lane := range m.Lanes {
			owned[lane] = m
		}
	}
	for i := range lanes {
		l := &lanes[i]
		if len(owned) > 0 { // During the first rebalance nobody has lanes, and nobody stands by.
			l.group = members
		}
		m, ok := owned[l.Lane]
		switch {
		case !ok:
			l.Run, l.Flow = "", nil
		case l.Run == m.Client, l.member == m.ID:
			l.Host, l.Relay = m.Host, RelayOf(l.Run)
		default:
			l.Host, l.Relay, l.Run, l.Flow = m.Host, RelayOf(m.Client), m.Client, nil
		}
	}
	return nil
}
