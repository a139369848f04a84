package console

import (
	"context"
	"net/http"
	"net/url"
	"slices"
	"time"

	"github.com/postrider/postrider/relay/internal/event"
	"github.com/postrider/postrider/relay/internal/ops"
)

const (
	// maxFollowed is the number of a job's events whose state its page looks up.
	maxFollowed = 1000
	// followTimeout keeps an outage from holding up a job's page.
	followTimeout = 3 * time.Second
)

// jobDetail is a job with what has become of its events. Completing a retry or a replay only queues them.
type jobDetail struct {
	job
	Now      []stateCount `json:"now,omitempty"`
	NowError *errorView   `json:"now_error,omitempty"`

	NoMembers bool `json:"no_members,omitempty"` // Its events wait for a consumer that is not running.
}

type stateCount struct {
	State string `json:"state"`
	Count int    `json:"count"`
	URL   string `json:"-"`
}

func (s *Server) showJob(r *http.Request) (*jobDetail, error) {
	j, err := s.getJob(r)
	d := &jobDetail{job: j}
	ofGroup := j.Filter.Has("group")
	if err != nil || j.FinishedAt.IsZero() || !ofGroup && (len(j.EventIDs) == 0 || j.Done == 0 || j.Action == "discard") {
		return d, err
	}
	ctx, cancel := context.WithTimeout(r.Context(), ops.TimeLimit(followTimeout))
	defer cancel()
	if ofGroup {
		err = s.countLetters(ctx, d)
	} else {
		d.Now, err = s.countRows(ctx, &j)
	}
	if err != nil {
		d.NowError = s.describeError(r, err)
	}
	d.Now = slices.DeleteFunc(d.Now, func(c stateCount) bool { return c.Count == 0 })
	return d, nil
}

func (s *Server) countRows(ctx context.Context, j *job) ([]stateCount, error) {
	b, err := s.backend(ctx)
	if err != nil {
		return nil, err
	}
	rows, err := b.Store.List(ctx, event.Filter{EventIDs: j.EventIDs, Limit: len(j.EventIDs)})
	if err != nil {
		return nil, err
	}
	var dead, waiting []string
	var sent, discarded int
	for i := range rows {
		switch row := &rows[i]; {
		case row.Discarded:
			discarded++
		case row.State == event.StateDead:
			dead = append(dead, row.ID)
		case row.State == event.StateSent:
			sent++
		default:
			waiting = append(waiting, row.ID)
		}
	}
	return []stateCount{
		{"dead", len(dead), s.listIDs("/events", url.Values{"status": {"DEAD"}}, dead)},
		{"waiting", len(waiting), s.listIDs("/events", url.Values{"status": {"NEW,SENDING,FAILED"}}, waiting)},
		{"sent", sent, ""}, {"discarded", discarded, ""}, {"gone", len(j.EventIDs) - len(rows), ""},
	}, nil
}

// listIDs leads to a list of these events or, if they are too many for an address, of all in their state.
func (s *Server) listIDs(path string, query url.Values, ids []string) string {
	if len(ids) <= deadLetterSample {
		query["id"] = ids
	}
	return s.url(path + "?" + query.Encode())
}

func (d *jobDetail) has(states ...string) bool {
	return slices.ContainsFunc(d.Now, func(c stateCount) bool { return slices.Contains(states, c.State) })
}

// Partial reports whether Now covers only the first events.
func (d *jobDetail) Partial() bool { return len(d.EventIDs) == maxFollowed && d.Total > maxFollowed }

// Live reports whether Now is likely to change.
func (d *jobDetail) Live() bool {
	return d.has("waiting") || d.awaitsConsumer() || d.NowError != nil
}

func (d *jobDetail) awaitsConsumer() bool {
	return d.has(repairUnapplied, repairUnconfirmed, "others_unapplied", "discard_unread")
}

// Verdict names the badge of a job that has a Tone.
func (d *jobDetail) Verdict() string {
	switch {
	case d.Tone() == "bad":
		return "bad"
	case d.awaitsConsumer():
		return "unapplied"
	case d.has(repairUnknown, "no_letter"):
		return "unknown"
	}
	return "info"
}

// Tone is the CSS class of a completed job that cannot be shown as a success, or "".
func (d *jobDetail) Tone() string {
	switch {
	case d.State != jobCompleted:
	case d.has("dead", "open"):
		return "bad"
	case d.awaitsConsumer():
		return "warn"
	case d.has("waiting", repairUnknown, "no_letter") || d.NowError != nil:
		return "info"
	}
	return ""
}
