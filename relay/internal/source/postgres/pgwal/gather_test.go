package pgwal

import (
	"net"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
)

// steadySender writes a kilobyte each millisecond, unless the buffers on the way are full.
type steadySender struct {
	net.Conn
	capacity, queued int
	filledAt         time.Time
}

func (s *steadySender) Read(p []byte) (int, error) {
	if s.queued == 0 && time.Since(s.filledAt) == 0 {
		time.Sleep(time.Millisecond)
	}
	s.queued, s.filledAt = min(s.capacity, s.queued+1000*int(time.Since(s.filledAt).Milliseconds())), time.Now()
	n := min(len(p), s.queued)
	s.queued -= n
	return n, nil
}

func TestGathering_JoinsReadsWhileBehindButNeverSlowsTheStream(t *testing.T) {
	const seconds = 30
	for name, c := range map[string]struct {
		behind       bool
		capacity     int
		fewest, most int // Reads per second.
	}{
		"keeping up":    {false, 1 << 20, 1000, 1000},
		"behind":        {true, 1 << 20, 1, 60},
		"small buffers": {true, 16 << 10, 950, 1000},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				conn := &gatheringConn{Conn: &steadySender{capacity: c.capacity, filledAt: time.Now()}, behind: new(atomic.Bool)}
				conn.behind.Store(c.behind)
				reads, bytes, p := 0, 0, make([]byte, readBuffer)
				for began := time.Now(); time.Since(began) < seconds*time.Second; reads++ {
					n, err := conn.Read(p)
					require.NoError(t, err)
					bytes += n
				}
				require.InEpsilon(t, seconds*1_000_000, bytes, 0.02)
				require.GreaterOrEqual(t, reads/seconds, c.fewest)
				require.LessOrEqual(t, reads/seconds, c.most)
			})
		})
	}
}
