package console

import (
	"context"
	"net/http"
	"net/url"
	"slices"
	"time"

	"github.com/postrider/postrider/relay/internal/event"
	"github.com/postrider/postrider/relay/internal/ops"
	"github.com/postrider/postrider/relay/internal/ops/deadletters"
)

const (
	// maxFollowed is the number of a job's events whose state its page looks up.
	maxFollowed = 1000
	// followTimeout keeps an outage from holding up a job's page.
	followTimeout = 3 * time.Second
	// followFor is how long a page waits for a consumer, which does not report that it has applied a replay.
	followFor = time.Minute
)

// jobDetail is a job with what has become of its events. Completing a retry or a replay only queues them.
type jobDetail struct {
	job
	Now      []stateCount `json:"now,omitempty"`
	NowError *errorView   `json:"now_error,omitempty"`
}

type stateCount struct {
	State string `json:"state"`
	Count int    `json:"count"`
	URL   string `json:"-"`
}

func (s *Server) showJob(r *http.Request) (*jobDetail, error) {
	j, err := s.getJob(r)
	d := &jobDetail{job: j}
	if err != nil || len(j.EventIDs) == 0 || j.Done == 0 || (&plan{Action: j.Action}).Discards() {
		return d, err
	}
	ctx, cancel := context.WithTimeout(r.Context(), ops.TimeLimit(followTimeout))
	defer cancel()
	count := s.countRows
	if j.Filter.Has("group") {
		count = s.countLetters
	}
	if d.Now, err = count(ctx, &j); err != nil {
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

func (s *Server) countLetters(ctx context.Context, j *job) ([]stateCount, error) {
	g, err := s.consumerGroup(ctx, j.Filter.Get("group"))
	if err != nil {
		return nil, err
	}
	page, err := g.List(ctx, deadletters.Filter{IDs: j.EventIDs}, "", ops.DefaultLimit)
	if err != nil {
		return nil, deadLetterError(err)
	}
	var open []string
	for _, l := range page.Letters {
		open = append(open, plainText(l.EventID))
	}
	distinct := func(ids []string) []string { return slices.Compact(slices.Sorted(slices.Values(ids))) }
	open = distinct(open)
	return []stateCount{
		{"open", len(open), s.listIDs("/deadletters", url.Values{"group": {g.Name}}, open)},
		{"closed", len(distinct(j.EventIDs)) - len(open), ""},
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
	return d.has("waiting") || d.has("closed") && time.Since(d.FinishedAt) < followFor
}

// Tone is the CSS class of a completed job that cannot be shown as a success, or "".
func (d *jobDetail) Tone() string {
	switch {
	case d.State != jobCompleted:
	case d.has("dead", "open"):
		return "bad"
	case d.has("waiting") || d.NowError != nil:
		return "info"
	}
	return ""
}
