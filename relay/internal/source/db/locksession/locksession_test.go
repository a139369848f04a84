package locksession

import (
	"context"
	"errors"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/postrider/postrider/relay/internal/share"
)

// server treats a lock's condition as its name.
type server struct {
	shared          *share.Set
	mu              sync.Mutex
	dials           int
	held            []string
	invalid, denied string
	down            bool
}

func (s *server) with(f func()) {
	s.mu.Lock()
	defer s.mu.Unlock()
	f()
}

func (s *server) open(ctx context.Context) *Session[*server] {
	return Open(ctx, s.shared, "db", Driver[*server]{
		Dial: func(context.Context) (*server, error) {
			s.with(func() { s.dials, s.down = s.dials+1, false })
			return s, nil
		},
		Ask: func(_ context.Context, _ *server, conditions []string) (answers []bool, err error) {
			s.with(func() {
				for _, c := range conditions {
					answers = append(answers, c == s.invalid)
				}
				if s.down || slices.Contains(conditions, s.denied) {
					err = errors.New("failed")
				}
			})
			return answers, err
		},
		Broken: func(*server) (down bool) { s.with(func() { down = s.down }); return down },
		Close:  func(*server) { s.with(func() { s.held = nil }) },
		Every:  time.Second, Timeout: time.Second,
	})
}

func take(name string) func(context.Context, *server) (*Lock[*server], error) {
	return func(_ context.Context, s *server) (*Lock[*server], error) {
		s.with(func() { s.held = append(s.held, name) })
		return &Lock[*server]{Invalid: name, Unlock: func(context.Context, *server) error {
			s.with(func() { s.held = slices.DeleteFunc(s.held, func(n string) bool { return n == name }) })
			return nil
		}}, nil
	}
}

func TestOutboxesShareASessionAndLoseTheirLocksSeparately(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, s, locks := t.Context(), &server{shared: new(share.Set)}, map[string]*Lock[*server]{}
		for _, name := range []string{"released", "denied", "replaced", "healthy"} {
			session := s.open(ctx)
			defer session.Close()
			var err error
			locks[name], err = session.Try(ctx, take(name))
			require.NoError(t, err)
		}
		locks["released"].Release()
		s.with(func() { s.denied, s.invalid = "denied", "replaced" })
		<-locks["replaced"].Lost()
		require.True(t, locks["replaced"].Invalidated())
		s.with(func() {
			require.Equal(t, []string{"denied", "healthy"}, s.held)
			require.Equal(t, 1, s.dials)
			s.down = true
		})
		<-locks["denied"].Lost()
		<-locks["healthy"].Lost()
		require.False(t, locks["healthy"].Invalidated())
	})
}

func TestALockThatArrivesAfterItsCallerHasGoneIsReleased(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := new(server)
		session := s.open(t.Context())
		defer session.Close()
		ctx, cancel := context.WithCancel(t.Context())
		_, err := session.Try(ctx, func(life context.Context, s *server) (*Lock[*server], error) {
			cancel()
			<-time.After(time.Millisecond)
			return take("late")(life, s)
		})
		require.ErrorIs(t, err, context.Canceled)
		<-time.After(time.Second)
		s.with(func() { require.Empty(t, s.held) })
	})
}
