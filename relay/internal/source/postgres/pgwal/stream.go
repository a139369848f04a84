package pgwal

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/jackc/pglogrepl"

	"github.com/postrider/postrider/relay/internal/source/cdc"
	"github.com/postrider/postrider/relay/internal/source/db"
)

// stream reads the durable slot.
type stream struct {
	*buffer
	*decoder
	session *session
	stop    context.CancelCauseFunc
	done    chan struct{}
	// unconfirmed is why a batch that has left the buffer was not returned. Nothing may follow it.
	unconfirmed error
}

func (l *walLog) Open(ctx context.Context, after cdc.Position) (cdc.Stream, error) {
	from, err := parsePosition(after)
	if err != nil {
		return nil, err
	}
	end, err := l.end(ctx)
	if err != nil {
		return nil, l.diagnose(ctx, from, err)
	}
	t, before, err := l.inspect(ctx)
	if err != nil {
		return nil, err
	}
	if from, err = l.onTimeline(ctx, before, from); err != nil {
		return nil, err
	}
	if err := cmp.Or(before.checkResume(from), combine(before.checkStreaming(), l.checkColumns(ctx, t))); err != nil {
		return nil, err
	}
	table, err := l.checkLayout(ctx, before, after.Table)
	if err != nil {
		return nil, err
	}
	for _, warning := range t.Mapping.IDWarnings() {
		l.options.Logger.Warn("outbox table warning", "warning", warning)
	}
	var c *session
	if err := l.displacing(ctx, func() (err error) { c, err = l.resume(ctx, from); return err }); err != nil {
		return nil, l.diagnose(ctx, from, err)
	}
	running, stop := context.WithCancelCause(context.WithoutCancel(ctx))
	b := newBuffer(from, end)
	b.layout, b.behind = table, &c.behind
	s := &stream{buffer: b, decoder: newDecoder(l, t, from, b), session: c, stop: stop, done: make(chan struct{})}
	s.gate.enabled.Store(before.synchronous)
	go func() {
		defer close(s.done)
		err := c.run(running, s)
		c.close()
		b.fail(l.diagnose(running, s.confirmed(), err))
	}()
	return s, nil
}

// resume takes the slot and checks it again, now that nobody else can move it.
func (l *walLog) resume(ctx context.Context, from position) (_ *session, err error) {
	c, err := l.connect(ctx, durableTimeouts)
	if err != nil {
		return nil, err
	}
	defer func() {
		if err != nil {
			c.close()
		}
	}()
	if err := l.enableFailover(ctx, c); err != nil {
		return nil, err
	}
	if err := c.start(ctx, l.name, l.name, from.lsn); err != nil {
		return nil, err
	}
	s, err := l.state(ctx, l.name)
	if err != nil {
		return nil, err
	}
	c.confirm(s.confirmed)
	return c, s.checkResume(from)
}

// diagnose replaces a server's error with ErrPositionLost if that is its cause.
func (l *walLog) diagnose(ctx context.Context, at position, err error) error {
	if db.SQLState(err) == "" {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, 3*time.Second)
	defer cancel()
	if s, failed := l.state(ctx, l.name); failed == nil {
		return cmp.Or(l.verify(ctx, s, at), err)
	}
	return err
}

func (s *stream) confirmed() position {
	return position{origin: s.from.origin, lsn: max(s.from.lsn, pglogrepl.LSN(s.session.confirmed.Load()))}
}

func (s *stream) check(ctx context.Context) error {
	at := s.confirmed()
	now, err := s.log.state(ctx, s.log.name)
	if err != nil {
		return err
	}
	s.gate.enabled.Store(now.synchronous)
	if err := s.log.verify(ctx, now, at); err != nil {
		return err
	}
	if now.server != at.server || now.holder != s.session.pid {
		return fmt.Errorf("this relay no longer holds replication slot %s", now.slot)
	}
	table, err := s.log.checkLayout(ctx, now, s.layout) // only this goroutine writes it
	if err != nil {
		return err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.layout = table
	return now.checkStreaming()
}

// Confirm is safe inside a transaction: the server sends again a transaction that commits at the confirmed LSN.
func (s *stream) Confirm(at cdc.Position) {
	if p, err := parsePosition(at); err == nil && p.origin == s.from.origin {
		s.session.confirm(p.lsn)
	}
}

func (s *stream) Close() error {
	s.stop(errors.New("the stream is closed"))
	<-s.done
	return nil
}
