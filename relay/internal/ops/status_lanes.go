package ops

import (
	"context"
	"errors"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/postrider/postrider/relay/internal/event"
	"github.com/postrider/postrider/relay/internal/kafka/control"
	"github.com/postrider/postrider/relay/internal/source/table/sqlstore"
	"github.com/postrider/postrider/relay/internal/store"
)

// Lane is the owner, progress and backlog of one lane.
type Lane struct {
	control.LaneStatus
	// Waiting counts the lane's share of the oldest unsent events. It is nil if the query fails or times out.
	Waiting          *event.Count `json:"waiting,omitempty"`
	OldestWaitingAge float64      `json:"oldest_waiting_age_seconds"`
}

// Standbys lists the running relays that own none of the lanes.
func Standbys(lanes []Lane) []control.Standby {
	if len(lanes) == 0 {
		return nil
	}
	return control.Standbys(lanes[0].LaneStatus)
}

// DescribeLanes reads the owner and progress of each lane from Kafka.
func DescribeLanes(ctx context.Context, cfg *store.Target) ([]Lane, error) {
	if _, _, err := cfg.Cluster.Settings(); err != nil {
		return nil, errors.New("no Kafka brokers configured: pass --bootstrap-servers or set kafka.bootstrap.servers")
	}
	var lanes []Lane
	err := cfg.Cluster.WithControlTopic(cfg.Outbox.Name, nil, func(topic *control.Topic) error {
		known, err := topic.Status(ctx)
		if err != nil {
			return err
		}
		for _, status := range known {
			lanes = append(lanes, Lane{LaneStatus: status})
		}
		return nil
	})
	return lanes, err
}

// lagBound is how many waiting events are looked at for the lanes' lag, and lagTimeout how long that may take.
const (
	lagBound   = 2000
	lagTimeout = 2 * time.Second
)

// AddLaneLag sets each lane's backlog and its age. It reads from the low watermark to avoid scanning sent rows.
// counts are those of the whole table.
func AddLaneLag(ctx context.Context, queue store.Queue, lanes []Lane, counts event.Counts) {
	ctx, cancel := context.WithTimeout(ctx, lagTimeout)
	defer cancel()
	filter := event.Filter{States: []event.State{event.StateNew, event.StateSending, event.StateFailed}, After: before(lanes), Limit: lagBound}
	if counts.Scheduled.Value > 0 {
		filter.States[0] = sqlstore.StateDue
	}
	rows, err := queue.List(ctx, filter)
	if err == nil && filter.After != "" && int64(len(rows)) < min(counts.New.Value, lagBound) {
		// The rest have just been sent, or lie below the lanes' positions.
		filter.After = ""
		if all, err := queue.SQL().ListBacklog(ctx, filter); err == nil {
			rows = all
		}
	}
	if err != nil {
		return
	}
	complete := len(rows) < lagBound
	rows = slices.DeleteFunc(rows, func(r event.EventRow) bool { return Scheduled(&r) })
	var first time.Time
	for i := range rows {
		if r := &rows[i]; r.State == event.StateNew && !r.CreatedAt.IsZero() && r.NextRetryAt.After(r.CreatedAt) {
			r.CreatedAt = r.NextRetryAt // its age starts when it is due
		}
		if at := rows[i].CreatedAt; !at.IsZero() && (first.IsZero() || at.Before(first)) {
			first = at
		}
	}
	for i := range lanes {
		lanes[i].Waiting = &event.Count{Exact: complete}
	}
	for i := range rows {
		key := string(rows[i].Row)
		if rows[i].Key != nil {
			key = *rows[i].Key
		}
		l := &lanes[event.LaneOf(key, int32(len(lanes)))]
		l.Waiting.Value++
		if at := rows[i].CreatedAt; !at.IsZero() {
			l.OldestWaitingAge = max(l.OldestWaitingAge, (counts.OldestPendingAge - at.Sub(first)).Seconds())
		}
	}
}

// before returns the row just below the lowest watermark, or "" if a lane has none. Events of blocked keys can
// lie below it (see event.Store's Low).
func before(lanes []Lane) event.RowID {
	lowest := int64(0)
	for i := range lanes {
		digits, _, _ := strings.Cut(lanes[i].Low, ",")
		low, err := strconv.ParseInt(digits, 10, 64)
		if err != nil {
			return ""
		}
		if i == 0 || low < lowest {
			lowest = low
		}
	}
	return event.RowID(strconv.FormatInt(lowest-1, 10))
}
