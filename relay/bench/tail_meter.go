package main

import (
	"cmp"
	"context"
	"fmt"
	"net"
	"net/url"
	"os"
	"os/exec"
	"strconv"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/postrider/postrider/outbox"
)

// stallLimit is how long a contender may publish nothing.
const stallLimit = 90 * time.Second

// tailBed is a database and a topic on which all contenders are measured the same way, from outside.
type tailBed struct {
	*bed
	s             settings
	admin         *kadm.Client
	topic, primer string   // primer takes the events that show that a contender has started
	topics        []string // They are those of the shape, beginning with topic.
	brokerPIDs    []int
	databasePID   int
	created       time.Time
	backlog       bool // The contenders are tuned for a drain.
	article       bool // The table is that of pollArticle.
	untilMarked   bool // A drain ends with its last mark, and not with its last record.
}

func newTailBed(ctx context.Context, s settings) (*tailBed, error) {
	client, err := kgo.NewClient(kgo.SeedBrokers(s.kafka), kgo.MetadataMinAge(100*time.Millisecond))
	if err != nil {
		return nil, err
	}
	b := &tailBed{s: s, admin: kadm.NewClient(client), databasePID: databasePID(ctx, s), created: time.Now()}
	for _, broker := range s.brokers {
		b.brokerPIDs = append(b.brokerPIDs, listenerPID(ctx, broker))
	}
	if b.bed, err = newBed(ctx, s); err != nil {
		client.Close()
		return nil, err
	}
	b.topic, b.primer = b.name+"-events", b.name+"-primer"
	b.atClose(b.cleanUp)
	b.topics = []string{b.topic}
	for i := 1; i < s.shape.topics; i++ {
		b.topics = append(b.topics, fmt.Sprint(b.topic, "-", i))
	}
	counts := map[string]int32{b.primer: 1}
	for _, topic := range b.topics {
		counts[topic] = int32(cmp.Or(s.shape.partitions, partitions))
	}
	for topic, count := range counts {
		if _, err := b.admin.CreateTopic(ctx, count, defaultReplicas, nil, topic); err != nil {
			b.close()
			return nil, err
		}
	}
	if err := b.awaitLeaders(ctx); err != nil {
		b.close()
		return nil, err
	}
	return b, nil
}

// awaitLeaders returns once every new partition answers, which takes seconds if there are hundreds.
func (b *tailBed) awaitLeaders(ctx context.Context) error {
	for began := time.Now(); ; time.Sleep(200 * time.Millisecond) {
		ends, err := b.admin.ListEndOffsets(ctx, append([]string{b.primer}, b.topics...)...)
		if err = cmp.Or(err, ends.Error()); err == nil || ctx.Err() != nil || time.Since(began) > stallLimit {
			return err
		}
	}
}

// cleanUp removes the topics, groups and slots that the contenders created for this database.
func (b *tailBed) cleanUp(ctx context.Context) {
	defer b.admin.Close()
	topics, _ := b.admin.ListTopics(ctx)
	for name := range topics {
		if strings.HasPrefix(name, b.name) {
			removeGroup(ctx, b.s.kafka, name)
		}
	}
	if b.dialect == outbox.Postgres { // DROP DATABASE removes inactive slots
		_, _ = b.db.ExecContext(ctx, "SELECT pg_terminate_backend(active_pid, 10000) FROM pg_replication_slots WHERE database = current_database()")
	}
}

// listenerPID returns the local process that listens at host:port, or 0.
func listenerPID(ctx context.Context, address string) (pid int) {
	if host, port, _ := net.SplitHostPort(address); host == "localhost" || net.ParseIP(host).IsLoopback() {
		out, _ := exec.CommandContext(ctx, "ss", "-Hltnp", "sport = :"+port).Output()
		_, rest, _ := strings.Cut(string(out), "pid=")
		number, _, _ := strings.Cut(rest, ",")
		pid, _ = strconv.Atoi(number)
	}
	if pid == 0 {
		fmt.Fprintf(os.Stderr, "bench: ss shows no local process at %s; its CPU time is reported as 0\n", address)
	}
	return pid
}

func databasePID(ctx context.Context, s settings) int {
	u, err := url.Parse(s.database)
	if err != nil {
		return 0
	}
	return listenerPID(ctx, u.Host)
}

// usage is a reading of counters, or the difference between two.
type usage struct {
	events                        int64
	wall, relay, broker, database time.Duration
	peak                          float64 // of the relay's resident memory so far, in MiB
}

func (b *tailBed) sample(pid int, events int64) usage {
	var brokers time.Duration
	for _, broker := range b.brokerPIDs {
		brokers += cpuOf(broker)
	}
	return usage{events, time.Since(b.created), cpuOf(pid), brokers, familyCPU(b.databasePID), peakIn(procFile(pid, "status"))}
}

func (u usage) since(o usage) usage {
	return usage{u.events - o.events, u.wall - o.wall, u.relay - o.relay, u.broker - o.broker, u.database - o.database, u.peak}
}

func (u usage) rate() float64 { return float64(u.events) / u.wall.Seconds() }

func (u usage) cores(d time.Duration) float64 { return d.Seconds() / u.wall.Seconds() }

func (u usage) perEvent(d time.Duration) float64 {
	return float64(d.Microseconds()) / float64(u.events)
}

// offsets sums the topics' last stable offsets, which also count transaction markers.
func (b *tailBed) offsets(ctx context.Context, topics ...string) (sum int64, err error) {
	ends, err := b.admin.ListCommittedOffsets(ctx, topics...)
	ends.Each(func(o kadm.ListedOffset) { sum += max(o.Offset, 0) })
	return sum, err
}

// measure calls start and returns the cost of the last four fifths of the events, which leaves out start-up.
func (b *tailBed) measure(ctx context.Context, start func() (pid int, err error)) (usage, error) {
	base, err := b.offsets(ctx, b.topics...)
	if err != nil {
		return usage{}, err
	}
	pid, err := start()
	if err != nil {
		return usage{}, err
	}
	n := int64(b.s.events)
	var first usage
	last := b.sample(pid, 0)
	for still := time.Duration(0); last.events < n || still < time.Second && !b.untilMarked; still = time.Since(b.created) - last.wall {
		time.Sleep(min(time.Duration(len(b.topics)), 4) * 25 * time.Millisecond) // Asking for many partitions loads the brokers.
		sum, err := b.offsets(ctx, b.topics...)
		switch {
		case err != nil:
			return usage{}, err
		case sum-base > last.events:
			last = b.sample(pid, sum-base)
		case still > stallLimit:
			return usage{}, fmt.Errorf("stalled at %d of %d events", last.events, n)
		}
		if first.events == 0 && last.events >= n/5 {
			first = last
		}
	}
	if first == last {
		return usage{}, fmt.Errorf("%d events are too few to time; raise -events", n)
	}
	if b.untilMarked {
		if last, err = b.sampleAtLastMark(ctx, pid, base); err != nil {
			return usage{}, err
		}
	}
	u := last.since(first)
	u.events = u.events * n / last.events // without the markers
	return u, b.verifyAndTruncate(ctx, b.s.events)
}

// sampleAtLastMark waits until every event is marked. base is the sum of the offsets before the first was published.
func (b *tailBed) sampleAtLastMark(ctx context.Context, pid int, base int64) (usage, error) {
	ctx, cancel := context.WithTimeout(ctx, stallLimit)
	defer cancel()
	at, err := b.drained(ctx, b.s.events)
	if err != nil {
		return usage{}, fmt.Errorf("wait for the last mark: %w", err)
	}
	sum, err := b.offsets(ctx, b.topics...)
	u := b.sample(pid, sum-base)
	u.wall = at.Sub(b.created)
	return u, err
}

func (b *tailBed) verifyAndTruncate(ctx context.Context, events int) error {
	got, err := records(ctx, b.s.kafka, b.topics...)
	if err != nil {
		return err
	}
	if got != int64(events) {
		return fmt.Errorf("%d records for %d events", got, events)
	}
	ends, err := b.admin.ListEndOffsets(ctx, b.topics...)
	if err != nil {
		return err
	}
	_, err = b.admin.DeleteRecords(ctx, ends.Offsets())
	return err
}
