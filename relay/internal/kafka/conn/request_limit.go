package conn

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"net"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/postrider/postrider/internal/base/diagnosis"
)

const (
	// closesToAct is how many attempts in a row must end with a closed connection. An outage closes it only once, because
	// the next attempt then either cannot connect or is answered.
	closesToAct = 3
	// A lowered limit is at most what Kafka's own clients send by default, which every service accepts.
	maxLoweredLimit = 1_000_000
	minLoweredLimit = minWindow

	hintRequestSize = "set kafka.max.request.size to the broker's limit (socket.request.max.bytes, or 1000000 on Azure Event Hubs); larger events then become DEAD"
)

// requestLimit learns how large a Produce request may be. No API tells, and a broker refuses a larger one by closing the
// connection, after which the client library would send it again forever.
type requestLimit struct {
	conn  *Conn
	bytes atomic.Int64 // 0 until it is lowered

	mu      sync.Mutex
	streaks map[streakKey]streak
}

type streakKey struct {
	broker string
	fixed  bool // The requests cannot shrink: they are small, or hold one large record.
}

// streak counts closed connections since the broker last answered a request of that size.
type streak struct {
	closes, size int
	at           time.Time
}

var _ kgo.HookBrokerE2E = (*requestLimit)(nil)

// OnBrokerE2E leaves failed writes to watchedConn, because the library reports only the bytes that were written.
func (l *requestLimit) OnBrokerE2E(meta kgo.BrokerMetadata, key int16, e kgo.BrokerE2E) {
	switch {
	case kmsg.Key(key) != kmsg.Produce:
	case e.Err() == nil:
		l.answered(meta, e.BytesWritten)
	case isClosed(e.ReadErr):
		l.closed(hostPort(meta.Host, meta.Port), e.BytesWritten, time.Now().Add(-e.DurationE2E()))
	}
}

func (l *requestLimit) answered(meta kgo.BrokerMetadata, size int) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for key, s := range l.streaks {
		if size >= s.size && key.broker == hostPort(meta.Host, meta.Port) || time.Since(s.at) > slowMemory {
			delete(l.streaks, key)
		}
	}
}

func (l *requestLimit) closed(broker string, size int, sentAt time.Time) {
	l.mu.Lock()
	defer l.mu.Unlock()
	limit := int(l.bytes.Load())
	key := streakKey{broker, size < 2*minLoweredLimit || limit > 0 && size > limit}
	s := l.streaks[key]
	switch {
	case sentAt.Before(s.at): // It is no new attempt.
		return
	case time.Since(s.at) > slowMemory:
		s.closes = 0
	}
	s = streak{s.closes + 1, size, time.Now()}
	if l.streaks[key] = s; key.fixed || s.closes < closesToAct {
		return
	}
	delete(l.streaks, key)
	l.bytes.Store(int64(min(size/2, maxLoweredLimit)))
	c := l.conn
	c.Go(func() {
		c.Network.limitLogged.Do(func() {
			c.Log.Warn("a broker closes the connection on large requests; sending smaller ones", "broker", broker, "bytes", size, "hint", hintRequestSize)
		})
		c.abandonClients()
	})
}

// requestError returns a Diagnosis if a broker keeps closing the connection on requests that cannot shrink, or nil.
func (c *Conn) requestError() error {
	l := &c.requests
	l.mu.Lock()
	defer l.mu.Unlock()
	for key, s := range l.streaks {
		if s.closes >= closesToAct && time.Since(s.at) < slowMemory {
			return diagnosis.Unreachable.New("kafka broker "+key.broker,
				fmt.Sprintf("closes the connection on a produce request of %d bytes", s.size)).Say("check the broker's log\nif the request is too large, " + hintRequestSize)
		}
	}
	return nil
}

// WaitHint is the hint for a record that waits for a response, its own or an earlier record's. A request that the broker
// keeps refusing is never answered, so waiting for the cluster would not help then.
func (c *Conn) WaitHint() diagnosis.Text {
	if cause := c.requestError(); cause != nil {
		return diagnosis.Message(cause)
	}
	return diagnosis.Say(HintCluster)
}

// LoweredLimit returns the size to which requests with several records have been lowered, or 0. Unlike max.request.size it
// is a guess, so a larger record is sent alone rather than rejected.
func (c *Conn) LoweredLimit() int { return int(c.requests.bytes.Load()) }

// dial is Conn.dial for a client whose requests are watched.
func (l *requestLimit) dial(ctx context.Context, network, address string) (net.Conn, error) {
	conn, err := l.conn.dial(ctx, network, address)
	if err != nil {
		return nil, err
	}
	return &watchedConn{conn, l, address}, nil
}

type watchedConn struct {
	net.Conn
	limit  *requestLimit
	broker string
}

// Write gets one whole request from the library. Its API key follows its length.
func (c *watchedConn) Write(request []byte) (int, error) {
	began := time.Now()
	n, err := c.Conn.Write(request)
	if err != nil && (isClosed(err) || errors.Is(err, syscall.EPIPE)) && len(request) >= 6 && kmsg.Key(binary.BigEndian.Uint16(request[4:])) == kmsg.Produce {
		c.limit.closed(c.broker, len(request), began)
	}
	return n, err
}
