package console

import (
	"cmp"
	"context"
	"crypto/rand"
	"net/url"
	"time"

	"github.com/postrider/postrider/relay/internal/console/journal"
	"github.com/postrider/postrider/relay/internal/task"
)

const unsharedWarning = "Kafka is unavailable, so only this relay can confirm this preview"

// share offers a plan to the other relays.
func (js *jobs) share(p *plan) {
	if js.peers == nil {
		return
	}
	err := js.peers.send(journal.Persist, message{Plan: p})
	if p.shared = err == nil; p.shared {
		return
	}
	p.ID = rand.Text() // it may have been written after all, and must not run twice
	if !journal.Refused(err) {
		p.Warnings = append(p.Warnings, unsharedWarning)
	}
}

// selection returns the action and filter of a plan or job, or "" if this relay does not know it.
func (js *jobs) selection(id string) (action string, filter url.Values) {
	js.mu.Lock()
	defer js.mu.Unlock()
	if p := js.findPlan(id); p != nil {
		return p.Action, p.Filter
	}
	if j := js.find(id); j != nil {
		return j.Action, j.Filter
	}
	return "", nil
}

// draft returns the job that a shared plan would become, or nil if start needs no claim to run or to refuse it.
func (js *jobs) draft(id, actor, reason string) *job {
	js.mu.Lock()
	defer js.mu.Unlock()
	p := js.findPlan(id)
	if p == nil || !p.shared || p.claimed || js.closed || js.running == maxRunningJobs {
		return nil
	}
	return p.job(actor, reason)
}

// noteClaim takes a record that this relay wrote. The plan is gone if another relay's came first.
func (js *jobs) noteClaim(id string) {
	js.locked(func() {
		if p := js.findPlan(id); p != nil {
			p.claimed = true
		}
	})
}

// update takes another relay's report on a job.
func (js *jobs) update(report *job) {
	js.mu.Lock()
	defer js.mu.Unlock()
	switch p, j := js.findPlan(report.ID), js.find(report.ID); {
	case p != nil && p.claimed:
	case j == nil:
		js.add(report)
	case j.owner == report.owner && j.FinishedAt.IsZero():
		if report.State == jobRunning {
			report.CanceledBy = cmp.Or(report.CanceledBy, j.CanceledBy)
		}
		*j = *report
	}
}

// stopSilent ends the jobs of relays that were killed.
func (js *jobs) stopSilent() {
	js.locked(func() {
		for _, j := range js.started {
			if j.owner != "" && j.State == jobRunning && time.Since(j.heard) > jobSilence {
				j.State, j.Waiting, j.Remaining = jobStopped, false, cmp.Or(j.Resume, j.Filter.Encode())
			}
		}
	})
}

// report tells the other relays how far a job is.
func (js *jobs) report(effort journal.Effort, j *job) {
	var now job
	js.locked(func() { now = *j })
	_ = js.peers.send(effort, message{Job: &now}) // the journal logs an outage
}

// keepReporting also picks up a cancellation, until ctx ends.
func (js *jobs) keepReporting(ctx context.Context, j *job) {
	for js.peers != nil && task.Sleep(ctx, jobHeartbeat) {
		js.report(journal.Once, j)
		_ = js.peers.sync(journal.Once)
	}
}
