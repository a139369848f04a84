//go:build synctests

package consumersim

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/sasl/plain"

	"github.com/postrider/postrider/inbox/consumer"
)

// watched is a consumer with the function that it has given to Hooks.Running.
type watched struct {
	*consumer.Consumer
	t    *testing.T
	up   func() bool
	stop func() // It returns once the hook has seen the end of Run.
}

// watch starts a consumer whose handler returns result.
func (s *service) watch(o consumer.Options, result error) watched {
	ups, ended := make(chan func() bool), make(chan struct{})
	o.Group, o.Hooks.Running = group, func(_ string, up func() bool) func(error) {
		ups <- up
		return func(error) { close(ended) }
	}
	ctx, cancel := context.WithCancel(s.ctx)
	c := s.consumeUntil(ctx, o, func(context.Context) error { return result })
	return watched{c, s.t, <-ups, func() { cancel(); <-ended }}
}

// stays fails on a single other value, because that would reset or start an alert.
func (w watched) stays(want bool) {
	w.t.Helper()
	for n := range 900 {
		if time.Sleep(100 * time.Millisecond); w.up() != want {
			w.t.Fatalf("up is %t after %d s; Ready: %v", !want, n/10, w.Ready())
		}
	}
}

func (w watched) becomes(want bool) {
	w.t.Helper()
	for began := time.Now(); w.up() != want; time.Sleep(time.Second) {
		require.Less(w.t, time.Since(began), 70*time.Second, "up is still %t; Ready: %v", !want, w.Ready())
	}
	w.stays(want)
}

func TestUp_SurvivesIdleSpellsRebalancesAndPauses(t *testing.T) {
	withService(t, "two members for one partition", 0, 1, func(s *service) {
		first := s.watch(consumer.Options{OnFailure: consumer.Hold}, nil)
		require.False(s.t, first.up(), "a consumer that is restarted in a loop must not reset the alert")
		first.becomes(true)
		second := s.watch(consumer.Options{OnFailure: consumer.Hold}, nil)
		first.stays(true)
		require.Empty(s.t, second.Status())
		second.stays(true)
		first.Pause()
		first.stays(true)
		first.stop()
		require.False(s.t, first.up())
		second.stays(true)
	})
}

func TestUp_IgnoresSingleEvents(t *testing.T) {
	for _, result := range []error{errNotYet, errors.New("database is locked"), consumer.RetryAfter(time.Hour, nil)} {
		withService(t, result.Error(), 0, 1, func(s *service) {
			s.watch(consumer.Options{OnFailure: consumer.Hold}, result).becomes(true)
		})
	}
}

func TestUp_FollowsTheDatabase(t *testing.T) {
	for _, events := range []int{0, 3} {
		withService(t, fmt.Sprint(events, " events"), 0, 1, func(s *service) {
			db, server := s.open()
			defer db.Close()
			s.pool = db
			server.dead.Store(true)
			c := s.watch(consumer.Options{}, nil)
			defer c.stop()
			c.stays(false)
			server.dead.Store(false)
			c.becomes(true)
			server.dead.Store(true)
			s.write(topic, events)
			c.becomes(false)
			c.Pause()
			c.stays(true)
			c.Resume()
			server.dead.Store(false)
			c.becomes(true)
		})
	}
	withService(t, "it answers pings but takes no inbox row", 0, 1, func(s *service) {
		c := s.watch(consumer.Options{}, nil)
		c.becomes(true)
		_, err := s.db.Exec("ALTER TABLE inbox_events RENAME TO moved")
		require.NoError(s.t, err)
		withID := &kgo.Record{Topic: topic, Headers: []kgo.RecordHeader{{Key: "none", Value: []byte("e")}}}
		require.NoError(s.t, s.client.ProduceSync(s.ctx, withID).FirstErr())
		c.becomes(false)
		_, err = s.db.Exec("ALTER TABLE moved RENAME TO inbox_events")
		require.NoError(s.t, err)
		c.becomes(true)
	})
	withService(t, "the service holds every connection", 1, 1, func(s *service) {
		c := s.watch(consumer.Options{}, nil)
		c.becomes(true)
		conn, err := s.pool.Conn(s.ctx)
		require.NoError(s.t, err)
		defer conn.Close()
		c.stays(true)
		s.write(topic, 1)
		c.becomes(false)
		require.NoError(s.t, conn.Close())
		c.becomes(true)
	})
}

func TestUp_FollowsKafka(t *testing.T) {
	withService(t, "no route", 0, 1, func(s *service) {
		route := &link{w: s.world, open: map[*conn]bool{}}
		c := s.watch(consumer.Options{Kafka: []kgo.Opt{kgo.Dialer(route.dial)}}, nil)
		c.becomes(true)
		route.kill()
		c.becomes(false)
		route.mu.Lock()
		route.dead = false
		route.mu.Unlock()
		s.write(topic, 1)
		s.await("the consumer is back", func() bool { return s.applied.Load() == 2 })
		c.becomes(true)
	})
	withService(t, "a leader that lists no offsets", 0, 1, func(s *service) {
		c := s.watch(consumer.Options{}, nil)
		c.becomes(true)
		s.cluster.ControlKey(kmsg.ListOffsets.Int16(), func(r kmsg.Request) (kmsg.Response, error, bool) {
			s.cluster.KeepControl()
			return r.ResponseKind(), nil, !s.calm.Load()
		})
		c.becomes(false)
		s.calm.Store(true)
		c.becomes(true)
	})
	withService(t, "one topic is enough", 0, 1, func(s *service) {
		c := s.watch(consumer.Options{Topics: []string{secondTopic, "later"}}, nil)
		c.stays(false)
		_, err := s.admin.CreateTopic(s.ctx, 1, 1, nil, secondTopic)
		require.NoError(s.t, err)
		c.becomes(true)
	})
	withService(t, "a pattern", 0, 1, func(s *service) {
		s.watch(consumer.Options{Topics: []string{"^ord"}, Kafka: []kgo.Opt{kgo.ConsumeRegex()}}, nil).becomes(true)
	})
}

func TestUp_FollowsACLs(t *testing.T) {
	login := func(user string) []kgo.Opt {
		return []kgo.Opt{kgo.SeedBrokers("localhost:9093"), kgo.SASL(plain.Auth{User: user, Pass: "test"}.AsMechanism())}
	}
	allow := func(resource kmsg.ACLResourceType) kfake.ACL {
		return kfake.ACL{Resource: resource, Name: "*", Pattern: kmsg.ACLResourcePatternTypeLiteral, Operation: kmsg.ACLOperationAll, Allow: true}
	}
	deny := func(op kadm.ACLOperation) *kadm.ACLBuilder {
		return kadm.NewACLs().Deny("User:service").DenyHosts("*").ResourcePatternType(kadm.ACLPatternLiteral).Operations(op)
	}
	for protocol, options := range map[string][]kgo.Opt{"classic": nil, "KIP-848": {kgo.ServerSideBalancer(), kgo.Balancers(kgo.StickyBalancer())}} {
		for name, denied := range map[string]*kadm.ACLBuilder{
			"group": deny(kadm.OpAll).Groups(group), "all topics": deny(kadm.OpAll).Topics("*"),
			"one topic": deny(kadm.OpAll).Topics(topic), "reading": deny(kadm.OpRead).Topics(topic),
		} {
			withService(t, protocol+", "+name, 0, 1, func(s *service) {
				cluster, err := kfake.NewCluster(kfake.Ports(9093), kfake.ListenFn(s.net.Listen), kfake.SeedTopics(1, topic, secondTopic),
					kfake.EnableSASL(), kfake.EnableACLs(), kfake.Superuser("PLAIN", "admin", "test"),
					kfake.User("PLAIN", "service", "test", allow(kmsg.ACLResourceTypeTopic), allow(kmsg.ACLResourceTypeGroup)))
				require.NoError(s.t, err)
				defer cluster.Close()
				admin, err := kadm.NewOptClient(append(login("admin"), kgo.Dialer(s.net.DialContext), kgo.DisableClientMetrics())...)
				require.NoError(s.t, err)
				defer admin.Close()
				o := consumer.Options{Topics: []string{topic, secondTopic}, Kafka: append(login("service"), options...)}
				c := s.watch(o, nil)
				defer func() { c.stop() }()
				c.becomes(true)
				for _, restart := range []bool{false, true} {
					_, err = admin.CreateACLs(s.ctx, denied)
					require.NoError(s.t, err)
					if restart {
						c.stop()
						c = s.watch(o, nil)
						time.Sleep(10 * time.Second)
					}
					c.becomes(false)
					_, err = admin.DeleteACLs(s.ctx, denied)
					require.NoError(s.t, err)
					c.becomes(true)
				}
			})
		}
	}
}
