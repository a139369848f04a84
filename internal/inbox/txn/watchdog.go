package txn

import (
	"context"
	"errors"
	"fmt"
	"net"
	"time"

	"github.com/postrider/postrider/internal/backlog/failure"
	"github.com/postrider/postrider/internal/base/health"
	"github.com/postrider/postrider/internal/base/wait"
	"github.com/postrider/postrider/outbox"
)

const (
	// PingTimeout bounds a ping.
	PingTimeout = 2 * time.Second
	// LockTimeout bounds a probe's wait for one lock.
	LockTimeout = time.Second
	// ownTimeout bounds work in which no handler is involved.
	ownTimeout = 30 * time.Second
	// connectTimeout leaves a driver time to pass over a silent host in a list.
	connectTimeout = 15 * time.Second
	// tooManyConnections shows that a server is alive, even if pgx joins it with the network error of another address.
	tooManyConnections = "53300"
)

// Subject is what a transaction works on.
type Subject interface {
	fmt.Stringer
	// HasLocks reports whether the transaction holds a row lock that Lock would wait for.
	HasLocks() bool
	// Lock takes the same locks in another transaction, waiting at most LockTimeout for each.
	Lock(context.Context, outbox.Tx) error
}

// watch runs from the time that an attempt has taken the limit until ctx ends. A proxy or a frozen server can leave a
// connection silent for ever while it answers TCP keepalives. Nothing is reported once the owner's context has ended.
func (t *Tx) watch(ctx, owner context.Context, subject Subject, limit time.Duration) {
	p := t.pool
	var stalled health.Waiter
	defer stalled.Release()
	var nextProbe time.Time
	var probeErr error
	for ; ctx.Err() == nil; wait.For(ctx.Done(), limit/30) {
		t.mu.Lock()
		s := t.step
		t.mu.Unlock()
		if s.phase != failure.Begin && time.Since(s.began) >= limit && owner.Err() == nil {
			if err := p.describeStall(s, subject, probeErr); p.Health.ReportWait(owner, &stalled, "transaction", err) {
				p.Log.Warn("a transaction is still open", "error", err)
			}
		}
		var cause error
		switch {
		case time.Since(s.entered) < limit || t.ctx.Err() != nil:
		case s.phase == failure.Begin && p.full():
			cause = failure.ErrPoolFull
		case s.phase == failure.Begin, s.phase == failure.Own: // Starting again costs nothing, so it needs no evidence.
			cause = fmt.Errorf("%w in %s; it is unreachable, the inbox is locked, or a pooler has no free connection", failure.ErrSilent, limit)
		case s.open && time.Now().After(nextProbe):
			var gone bool
			if gone, probeErr = p.probe(ctx, subject); gone {
				cause = fmt.Errorf("%w: the transaction's connection is silent or lost", failure.ErrSilent)
			}
			if nextProbe = time.Now().Add(limit); probeErr != nil { // A new primary may appear at any moment.
				nextProbe = time.Now().Add(limit / 6)
			}
		}
		t.mu.Lock()
		if cause != nil && t.step == s && ctx.Err() == nil { // Evidence about an earlier step is void.
			t.cancel(cause)
		}
		t.mu.Unlock()
	}
}

func (p *Pool) describeStall(s step, subject Subject, probeErr error) error {
	detail := "raise Options.SlowHandler if that is normal"
	switch {
	case s.phase == failure.Commit:
		detail = "the database has not confirmed its commit, and may be waiting for a lock or a synchronous standby"
	case p.full():
		detail = failure.ErrPoolFull.Error()
	}
	if probeErr != nil {
		detail += "; no other connection is available to check it: " + probeErr.Error()
	}
	return fmt.Errorf("%s has taken more than %s; %s", subject, p.StallAfter, detail)
}

// probe reports whether a transaction is gone. Slow work and a dead connection look alike, but only a live transaction
// holds its locks. The error says why the probe got no connection.
func (p *Pool) probe(ctx context.Context, subject Subject) (gone bool, err error) {
	select {
	case p.probing <- struct{}{}: // Concurrent probes would take the connections that are left for the service.
		defer func() { <-p.probing }()
	case <-ctx.Done():
		return false, nil
	}
	if p.borrowed != nil {
		db, release := p.borrowed.Spare()
		defer release()
		p = &Pool{Config: p.Config, probing: p.probing}
		p.DB = db
	}
	if err = p.Ping(ctx, PingTimeout); errors.Is(err, failure.ErrSilent) {
		p.dropIdle(ctx)
		err = p.Ping(ctx, connectTimeout)
	}
	if dial := new(net.OpError); err != nil || !subject.HasLocks() { // Without locks, only an unreachable host is evidence.
		return !subject.HasLocks() && errors.As(err, &dial) && dial.Op == "dial" && !failure.HasSQLState(err, tooManyConnections), err
	}
	ctx, cancel := context.WithTimeout(ctx, connectTimeout)
	defer cancel()
	other := &Tx{pool: p, ctx: ctx}
	if other.SQL, err = p.DB.BeginTx(ctx, p.TxOptions); err != nil {
		return false, err
	}
	gone = subject.Lock(ctx, other.SQL) == nil
	if _ = other.Rollback(); !gone { // The next probe would probably block too, so the service gets the connection first.
		wait.For(ctx.Done(), p.StallAfter/2)
	}
	return gone, nil
}

// Ping explains a timeout with failure.ErrPoolFull or failure.ErrSilent.
func (p *Pool) Ping(ctx context.Context, timeout time.Duration) error {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	wasFull := p.full()
	switch err := p.DB.PingContext(ctx); {
	case err != nil && (wasFull || p.full()):
		return failure.ErrPoolFull
	case err != nil && ctx.Err() != nil:
		return fmt.Errorf("%w: %w", failure.ErrSilent, err)
	default:
		return err
	}
}
