//go:build synctests

package consumersim

import (
	"context"
	"database/sql"
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/postrider/postrider/inbox/consumer"
	"github.com/postrider/postrider/internal/position/offsetmeta"
)

const secondTopic = "payments"

// write adds events with different keys to a topic.
func (s *service) write(to string, events int) {
	for n := range events {
		require.NoError(s.t, s.client.ProduceSync(s.ctx, &kgo.Record{Topic: to, Key: fmt.Append(nil, n)}).FirstErr())
	}
}

// reported returns the events that the group reports for the second topic.
func (s *service) reported() (events []offsetmeta.Event) {
	offsets, err := s.admin.FetchOffsets(s.ctx, group)
	require.NoError(s.t, err)
	report, _ := offsetmeta.Decode(offsets[secondTopic][0].Metadata)
	for _, p := range report.Partitions {
		events = append(events, p.Events...)
	}
	return events
}

func (s *service) requireNoReportFor(d time.Duration) {
	s.t.Helper()
	for range d / time.Second {
		time.Sleep(time.Second)
		require.Empty(s.t, s.reported())
	}
}

// consumeBoth returns once the handlers have had time to take the first topic's events.
func (s *service) consumeBoth(o consumer.Options, handle func(context.Context) error) *consumer.Consumer {
	_, err := s.admin.CreateTopic(s.ctx, 1, 1, nil, secondTopic)
	require.NoError(s.t, err)
	o.Group, o.Topics = group, []string{topic, secondTopic}
	c := s.consume(o, handle)
	time.Sleep(10 * time.Second)
	return c
}

func hangUntil(proceed <-chan struct{}) func(context.Context) error {
	return func(ctx context.Context) error {
		sleepOr(time.Hour, proceed)
		return ctx.Err()
	}
}

func TestStarvedPartition_ReportsItsFirstEvent(t *testing.T) {
	for name, o := range map[string]consumer.Options{
		"the share is in use": {}, "MaxConcurrency is reached": {MaxConcurrency: 2}, "a higher SlowHandler": {SlowHandler: time.Minute},
	} {
		withService(t, name, 4, 3, func(s *service) {
			hanging, proceed := context.WithCancel(s.ctx)
			defer proceed()
			c := s.consumeBoth(o, hangUntil(hanging.Done()))
			s.requireNoReportFor(time.Minute)
			s.write(secondTopic, 20)
			written := time.Now()
			s.requireNoReportFor(max(o.SlowHandler, 30*time.Second) - 2*time.Second)
			time.Sleep(5 * time.Second)
			events := s.reported()
			require.Len(s.t, events, 1)
			require.Equal(s.t, offsetmeta.Event{Since: events[0].Since, Overdue: true, Failure: offsetmeta.Failure{Kind: offsetmeta.Pool}}, events[0])
			require.WithinDuration(s.t, written, events[0].Since, 2*time.Second)
			proceed()
			s.awaitRecovery(c, 23)
			s.requireNoReportFor(5 * time.Second)
		})
	}
	withService(t, "the service holds the connection that a batch needs", 1, 1, func(s *service) {
		c := s.consumeBoth(consumer.Options{Batch: 50, BatchHandler: func(context.Context, *sql.Tx, []consumer.Event) error { return nil }}, nil)
		conn, err := s.pool.Conn(s.ctx)
		require.NoError(s.t, err)
		defer conn.Close()
		c.Pause() // This puts all of the events into one batch.
		s.write(secondTopic, 20)
		time.Sleep(time.Second)
		c.Resume()
		time.Sleep(100 * time.Second)
		events := s.reported()
		require.NotEmpty(s.t, events)
		require.Equal(s.t, offsetmeta.Pool, events[len(events)-1].Kind)
	})
	withService(t, "the pool is full when the partition is assigned", 1, 1, func(s *service) {
		asked, release := s.holdRequests(kmsg.JoinGroup)
		s.consumeBoth(consumer.Options{}, func(context.Context) error { return nil })
		<-asked
		conn, err := s.pool.Conn(s.ctx)
		require.NoError(s.t, err)
		defer conn.Close()
		release()
		s.write(secondTopic, 20)
		time.Sleep(70 * time.Second)
		events := s.reported()
		require.Len(s.t, events, 1)
		require.Equal(s.t, offsetmeta.Pool, events[0].Kind)
	})
}

func TestStarvedPartition_IsNotABurstOrAPause(t *testing.T) {
	withService(t, "a burst in another partition", 4, 64, func(s *service) {
		c := s.consumeBoth(consumer.Options{}, func(context.Context) error { time.Sleep(5 * time.Second); return nil })
		s.write(secondTopic, 3) // Its turn comes after about 100 seconds.
		s.requireNoReportFor(2 * time.Minute)
		s.awaitRecovery(c, 67)
	})
	withService(t, "a pause", 4, 3, func(s *service) {
		c := s.consumeBoth(consumer.Options{}, hangUntil(s.ctx.Done()))
		s.write(secondTopic, 3)
		s.requireNoReportFor(20 * time.Second)
		c.Pause()
		s.requireNoReportFor(time.Minute)
		c.Resume()
		s.requireNoReportFor(20 * time.Second)
	})
}
