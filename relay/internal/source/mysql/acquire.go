package mysql

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/postrider/postrider/relay/internal/source/db/dburl"
	"github.com/postrider/postrider/relay/internal/source/db/locksession"
)

const (
	// ownerPing is how often the owner asks whether the lock is still its own; a session that is silent
	// for ownerSilence is ended by the server, which gives the lock back.
	ownerPing    = 2 * time.Second
	ownerTimeout = 5 * time.Second
	ownerSilence = 20 * time.Second
)

// retryEvery is how often a relay that waits looks at the table's locks.
const retryEvery = time.Second

type heldLock = locksession.Lock[*lockSession]

// errAway is why nothing is read for a moment: until the table is ours again, others may have taken it.
var errAway = errors.New("advisory lock lost, reacquiring")

// suspect has the owner's session looked at at once: what broke another of this relay's connections may have ended
// that one, and until that is known two relays may be at work. Idle sessions are let go, since they may be on a server
// that is the primary no more.
func (s *tableDriver) suspect() {
	s.closeIdle()
	s.owner.Suspect()
}

// Acquire implements event.Store with named locks of the server, in a session outside the pool: they die with it.
// It asks each second rather than waiting in the server, so that ctx is heard.
func (s *tableDriver) Acquire(ctx context.Context, standby func(holder string)) (<-chan struct{}, error) {
	locks := locksession.Open(ctx, s.options.Shared, dburl.Scope(s.options.URL)+"\x00"+s.options.Relay, locksession.Driver[*lockSession]{
		Dial: s.lockSession, Ask: ask, Broken: func(*lockSession) bool { return true }, Close: (*lockSession).close,
		Every: ownerPing, Timeout: ownerTimeout,
	})
	l := s.tableLock()
	tick := time.NewTicker(retryEvery)
	defer tick.Stop()
	for told := standby == nil; ; {
		var holder string
		held, err := locks.Try(ctx, func(ctx context.Context, session *lockSession) (*heldLock, error) {
			held, other, err := l.try(ctx, session.conn)
			if !told && other != nil && other.session != 0 {
				holder = l.describe(ctx, session.conn, other)
			}
			return held, err
		})
		if held != nil {
			return s.owner.Hold(locks, held, func(ctx context.Context, _ *heldLock) *heldLock { return s.retake(ctx, locks) }), nil
		}
		if err != nil {
			locks.Close()
			return nil, fmt.Errorf("lock the table: %w", err)
		}
		if holder != "" {
			told = true
			standby(holder)
		}
		select {
		case <-tick.C:
		case <-ctx.Done():
		}
	}
}

// lockSession is a session with locks.
type lockSession struct {
	db   *sql.DB
	conn *sql.Conn
}

// close gives the locks back. So does the end of the session, but the server may hear of that later than whoever wants
// them next asks for them.
func (l *lockSession) close() {
	within, cancel := context.WithTimeout(context.Background(), time.Second)
	defer cancel()
	_, _ = l.conn.ExecContext(within, "DO RELEASE_ALL_LOCKS()")
	_ = l.conn.Close()
	_ = l.db.Close()
}

func (s *tableDriver) lockSession(ctx context.Context) (*lockSession, error) {
	config := s.config.Clone()
	if s.options.Shared != nil {
		config.DBName = "" // the session may outlive this outbox's database
	}
	config.Params["wait_timeout"] = fmt.Sprint(int(ownerSilence.Seconds()))
	config.ReadTimeout, config.WriteTimeout = ownerTimeout+time.Second, ownerTimeout
	db, err := open(config)
	if err != nil {
		return nil, err
	}
	db.SetConnMaxLifetime(0)
	conn, err := db.Conn(ctx)
	if err != nil {
		_ = db.Close()
		return nil, err
	}
	return &lockSession{db: db, conn: conn}, nil
}

// ask evaluates conditions. On a demoted server it fails, which ends the session.
func ask(ctx context.Context, session *lockSession, conditions []string) ([]bool, error) {
	var elsewhere bool
	answers, into := make([]bool, len(conditions)), []any{&elsewhere}
	for i := range answers {
		into = append(into, &answers[i])
	}
	err := session.conn.QueryRowContext(ctx, "SELECT "+demoted+", "+strings.Join(conditions, ", ")).Scan(into...)
	if err == nil && elsewhere {
		err = errDemoted
	}
	return answers, err
}

// retake takes the locks again after their session has ended. It returns nil where that ends the ownership: somebody
// who was waiting may have had the table meanwhile and done anything. Relays that share a table give up only if
// others came first, since what keeps them from one another's work is not the locks.
func (s *tableDriver) retake(ctx context.Context, locks *locksession.Session[*lockSession]) *heldLock {
	tick := time.NewTicker(retryEvery)
	defer tick.Stop()
	l := s.tableLock()
	for seen := int64(0); s.options.Peers() != "" && ctx.Err() == nil; {
		var other *user
		held, err := locks.Try(ctx, func(ctx context.Context, session *lockSession) (held *heldLock, err error) {
			held, other, err = l.try(ctx, session.conn)
			return held, err
		})
		if held != nil {
			return held
		}
		if err == nil && other.session != 0 { // else another relay is looking, too
			// A session that is ending, such as our last one, has only some of its locks and can look foreign once.
			if other.session == seen {
				return nil
			}
			seen = other.session
		}
		select {
		case <-ctx.Done():
		case <-tick.C:
		}
	}
	return nil
}
