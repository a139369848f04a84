package console

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"net/url"
	"slices"
	"sync"
	"time"

	"github.com/postrider/postrider/relay/internal/console/journal"
	"github.com/postrider/postrider/relay/internal/text/advice"
)

const (
	planLifetime   = 15 * time.Minute
	maxPlans       = 32
	maxRunningJobs = 4
	maxJobs        = 50
	// jobShutdownWait keeps an unresponsive server from delaying the relay's exit.
	jobShutdownWait = 5 * time.Second
)

const (
	jobRunning   = "running"
	jobCompleted = "completed"
	jobCanceled  = "canceled"
	jobFailed    = "failed"
	jobStopped   = "stopped" // by the end of its relay
)

// job is a confirmed plan, and has the plan's id.
type job struct {
	ID         string     `json:"id"`
	Action     string     `json:"action"`
	Filter     url.Values `json:"filter"`
	Actor      string     `json:"actor"`
	Reason     string     `json:"reason"`
	Command    string     `json:"command"`
	State      string     `json:"state"`
	Total      int64      `json:"total"`
	Done       int64      `json:"done"`
	Skipped    int64      `json:"skipped"`
	Waiting    bool       `json:"waiting"`
	StartedAt  time.Time  `json:"started_at"`
	FinishedAt time.Time  `json:"finished_at,omitzero"`
	CanceledBy string     `json:"canceled_by,omitempty"`
	AuditID    string     `json:"audit_id,omitempty"`
	Warnings   []string   `json:"warnings,omitempty"`
	Error      string     `json:"error,omitempty"`
	Remaining  string     `json:"remaining,omitempty"` // the query that selects what the job did not reach
	Sample     []planItem `json:"-"`
	EventIDs   []string   `json:"-"` // the first maxFollowed, once it has ended

	Resume string `json:"-"` // Remaining, should the job stop now

	cancel context.CancelFunc // nil for another relay's job
	owner  string             // that relay
	heard  time.Time
}

// jobs holds plans and runs those that are confirmed on this relay, independently of any request.
// Its methods return copies of jobs. The zero value is ready to use.
type jobs struct {
	peers *peers

	mu      sync.Mutex
	plans   []*plan // oldest first
	started []*job  // oldest first
	running int
	closed  bool
	wg      sync.WaitGroup
}

func (js *jobs) addPlan(p *plan) {
	p.ID, p.ExpiresAt = rand.Text(), time.Now().UTC().Add(planLifetime)
	js.share(p)
	js.keepPlan(p)
}

func (js *jobs) keepPlan(p *plan) {
	js.mu.Lock()
	defer js.mu.Unlock()
	if time.Until(p.ExpiresAt) <= 0 || js.findPlan(p.ID) != nil || js.find(p.ID) != nil { // a write can be repeated
		return
	}
	if js.plans = append(js.plans, p); len(js.plans) > maxPlans {
		// A relay that has just started learns of older plans after it has made its own.
		js.dropPlan(slices.MinFunc(js.plans, func(a, b *plan) int { return a.ExpiresAt.Compare(b.ExpiresAt) }).ID)
	}
	id := p.ID // so that the timer does not keep an evicted plan in memory
	time.AfterFunc(time.Until(p.ExpiresAt), func() { js.locked(func() { js.dropPlan(id) }) })
}

func (js *jobs) findPlan(id string) *plan {
	if i := slices.IndexFunc(js.plans, func(p *plan) bool { return p.ID == id }); i >= 0 {
		return js.plans[i]
	}
	return nil
}

func (js *jobs) dropPlan(id string) {
	js.plans = slices.DeleteFunc(js.plans, func(p *plan) bool { return p.ID == id })
}

func (p *plan) job(actor, reason string) *job {
	return &job{ID: p.ID, Action: p.Action, Filter: p.Filter, Actor: actor, Reason: reason, Command: p.command(reason),
		State: jobRunning, Total: p.Count, Sample: p.Sample, StartedAt: time.Now().UTC()}
}

// add replaces a plan with its job.
func (js *jobs) add(j *job) {
	if js.dropPlan(j.ID); len(js.started) == maxJobs {
		oldest := slices.IndexFunc(js.started, func(j *job) bool { return j.State != jobRunning || j.owner != "" })
		js.started = slices.Delete(js.started, oldest, oldest+1)
	}
	js.started = append(js.started, j)
}

// start runs a plan once. Starting it again returns the same job.
func (js *jobs) start(id, actor, reason string, log *slog.Logger) (job, error) {
	js.mu.Lock()
	defer js.mu.Unlock()
	if j := js.find(id); j != nil {
		return *j, nil
	}
	p := js.findPlan(id)
	switch {
	case js.closed:
		return job{}, problem(http.StatusServiceUnavailable, "job.shutting_down")
	case p == nil:
		return job{}, problem(http.StatusConflict, "job.plan_expired")
	case js.running == maxRunningJobs:
		return job{}, problem(http.StatusTooManyRequests, "job.too_many_jobs", maxRunningJobs)
	case p.shared && !p.claimed:
		return job{}, problem(http.StatusServiceUnavailable, "job.not_coordinated")
	}
	ctx, cancel := context.WithCancel(context.Background())
	j := p.job(actor, reason)
	j.cancel = cancel
	js.add(j)
	js.running++
	js.wg.Go(func() {
		defer cancel()
		log := log.With("job", id, "action", p.Action, "actor", actor)
		log.Info("console job started", "events", p.Count, "filter", p.Filter.Encode(), "reason", reason)
		js.wg.Go(func() { js.keepReporting(ctx, j) })
		out, err := js.run(ctx, p, j)
		end := js.finish(ctx, p, j, out, err)
		log.Info("console job ended", "state", end.State, "events", end.Done, "remaining", end.Remaining, "canceled_by", end.CanceledBy, "error", advice.Parse(end.Error))
		effort := journal.Once
		if p.shared { // without this report, the other relays would show the job as stopped
			effort = journal.Persist
		}
		js.report(effort, j)
	})
	return *j, nil
}

func (js *jobs) run(ctx context.Context, p *plan, j *job) (out outcome, err error) {
	defer func() { // like a handler, a job must not take the relay down
		if v := recover(); v != nil {
			err = fmt.Errorf("internal error: %v", v)
		}
	}()
	return p.run(ctx, execution{Actor: j.Actor, Reason: j.Reason,
		Progress: func(done int64, waiting bool) { js.locked(func() { j.Done, j.Waiting = done, waiting }) },
		Checkpoint: func(resume string) {
			js.locked(func() { j.Resume = resume })
			js.report(journal.Once, j)
		},
		Warn: func(text string) { js.locked(func() { j.Warnings = append(j.Warnings, text) }) },
	})
}

func (js *jobs) finish(ctx context.Context, p *plan, j *job, out outcome, err error) job {
	js.mu.Lock()
	defer js.mu.Unlock()
	js.running--
	j.Done, j.AuditID, j.Waiting, j.FinishedAt = max(j.Done, out.Done), out.AuditID, false, time.Now().UTC()
	j.EventIDs = slices.Clone(out.EventIDs[:min(len(out.EventIDs), maxFollowed)])
	switch {
	case err == nil:
		j.State, j.Skipped, j.CanceledBy = jobCompleted, j.Total-j.Done, ""
	case ctx.Err() != nil && errors.Is(err, context.Canceled):
		if j.State = jobCanceled; j.CanceledBy == "" && js.closed {
			j.State = jobStopped
		}
	default:
		j.State, j.Error = jobFailed, err.Error()
	}
	if err != nil || p.More {
		j.Remaining = cmp.Or(out.Remaining, p.Filter.Encode())
	}
	return *j
}

func (js *jobs) locked(f func()) {
	js.mu.Lock()
	defer js.mu.Unlock()
	f()
}

func (js *jobs) find(id string) *job {
	for _, j := range js.started {
		if j.ID == id {
			return j
		}
	}
	return nil
}

func (js *jobs) get(id string) (job, error) {
	js.mu.Lock()
	defer js.mu.Unlock()
	if j := js.find(id); j != nil {
		return *j, nil
	}
	return job{}, problem(http.StatusNotFound, "job.not_found")
}

// list returns the newest job first.
func (js *jobs) list() []job {
	js.mu.Lock()
	defer js.mu.Unlock()
	all := make([]job, 0, len(js.started))
	for _, j := range slices.Backward(js.started) {
		all = append(all, *j)
	}
	return all
}

func (js *jobs) cancel(id, actor string) (job, error) {
	js.locked(func() {
		if j := js.find(id); j != nil && j.State == jobRunning && j.CanceledBy == "" {
			if j.CanceledBy = actor; j.cancel != nil {
				j.cancel()
			}
		}
	})
	return js.get(id)
}

// close cancels the running jobs and waits for them to complete their audit entries.
func (js *jobs) close() {
	js.locked(func() {
		js.closed = true
		for _, j := range js.started {
			if j.cancel != nil {
				j.cancel()
			}
		}
	})
	done := make(chan struct{})
	go func() {
		js.wg.Wait()
		close(done)
	}()
	select {
	case <-done:
	case <-time.After(jobShutdownWait):
	}
}
