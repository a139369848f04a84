package e2e

import (
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/postrider/postrider/relay/internal/tests/tier"
)

func TestDev_PublishesItsOwnInsert(t *testing.T) {
	t.Parallel()
	eachDatabase(t, []string{onPostgres, onMySQL, onMariaDB, onSQLite}, func(t *testing.T, r *rig) {
		dev := r.start(r.devArgs("--database-url", r.url)...)
		insert := dev.awaitOutput(`(?s)INSERT INTO.*?;`)[0]
		r.exec(insert)
		r.exec(insert)
		id := dev.awaitOutput(`published HelloSaid (\S+) to Greeting-events.*\n.*published HelloSaid`)[1]
		for command, want := range map[string]string{"status": "lanes", "trace " + id: "identical", "doctor": "findings: 0", "verify": "2 ", "events list": "SENT"} {
			require.Contains(t, r.ok(append(strings.Fields(command), "-c", ".postrider/postrider.yaml")...), want)
		}
		require.NotContains(t, dev.stderr.String(), "warning")

		r.exec("INSERT INTO outbox_events (event_id, aggregate_type, aggregate_id, event_type, payload) VALUES ('bad\x1b[2J', 'no topic', 'k', 'T', '\"private\"')")
		dev.awaitOutput(`failed +T bad\\x1b\[2J is DEAD: topic`)
		r.insert(500, 5)
		r.awaitCount("status = 'SENT'", 502)
		require.Zero(t, dev.stop())
		all := dev.stdout.String() + dev.stderr.String()
		require.Regexp(t, `published \d+ more`, all)
		require.Less(t, strings.Count(all, "\n"), 100)
		require.NotContains(t, all, "private")
		require.Equal(t, 1, strings.Count(all, "is DEAD"))
		require.NotContains(t, dev.stderr.String(), "{")
		require.Equal(t, 1, strings.Count(all, "not for production"))
	})
}

func TestDev_KeepsEverythingThroughStopsAndKillsUnderWrites(t *testing.T) {
	t.Parallel()
	eachDatabase(t, []string{onSQLite, onPostgres}, func(t *testing.T, r *rig) {
		random, want := rand.New(rand.NewPCG(tier.Seed(t), 0)), idHistory{}
		d := r.startDev("--database-url", r.url)
		want.add(r.insert(1, 1))
		d.orders()
		for round := range int64(tier.Pick(6, 60)) {
			require.NoError(t, d.admin.CommitAllOffsets(t.Context(), "g", kadm.Offsets{"Order-events": {0: {Topic: "Order-events", At: round}}}))
			end, process := os.Kill, d.process
			if round%3 == 2 {
				end = os.Interrupt
			}
			time.AfterFunc(time.Duration(50+random.IntN(400))*time.Millisecond, func() { process.Cmd.Process.Signal(end) })
			for pace := time.Tick(10 * time.Millisecond); !process.isOver(); <-pace {
				want.add(r.insert(1+random.IntN(20), 7))
			}
			d = r.startDev("--database-url", r.url)
			offsets, err := d.admin.FetchOffsets(t.Context(), "g")
			require.NoError(t, err)
			require.Equal(t, round, offsets["Order-events"][0].At)
		}
		require.Equal(t, want, d.orders())
		d.command("verify")
	})
}

// The fixture's dev published e1 to e3, committed the offsets of the group g, and was killed. Then e4 was inserted.
func TestDev_OpensADirectoryOfFormat1(t *testing.T) {
	t.Parallel()
	r := newRig(t, onSQLite)
	require.NoError(t, os.CopyFS(filepath.Join(r.dir, ".postrider"), os.DirFS("testdata/dev-format-1")))
	d := r.startDev()
	require.Equal(t, idHistory{"k": {"e1", "e2", "e3", "e4"}}, d.orders())
	offsets, err := d.admin.FetchOffsets(t.Context(), "g")
	require.NoError(t, err)
	require.EqualValues(t, 3, offsets["Order-events"][d.recordsIn("Order-events")[0].Partition].At)
	require.Contains(t, d.command("trace e1"), "identical")
}

func TestDev_ConsoleFindsRoutedEventsByTheirTopic(t *testing.T) {
	t.Parallel()
	eachDatabase(t, []string{onPostgres, onMySQL}, func(t *testing.T, r *rig) {
		r.ownTable()
		r.insert(1, 1)
		r.exec("INSERT INTO outbox_events (event_id, aggregate_type, aggregate_id, event_type, topic, payload) VALUES ('named', 'Order', 'k', 'T', 'other', '{}')")
		// A row filter makes it a mapped table.
		for _, mapping := range []string{"log.level=warn", "outbox.where={aggregate_type: Order}"} {
			d := r.startDev("--database-url", r.url, "--yes", "--set", mapping)
			r.awaitCount("status <> 'SENT'", 0)
			for topic, want := range map[string][]string{"Order-events": {"id=e1"}, "other": {"id=named"}, "order-events": nil, "o%27%3F%5C": nil} {
				page := d.page("/events?status=SENT&type=&since=1h&topic=" + topic)
				require.Equal(t, want, regexp.MustCompile(`id=(e1|named)`).FindAllString(page, -1), topic)
				require.Equal(t, want == nil, strings.Contains(page, "No events match"), topic)
			}
			d.interrupt()
		}
	})
}

func TestDev_WithoutARelayServesAnother(t *testing.T) {
	t.Parallel()
	r := newRig(t, onPostgres)
	r.ownTable()
	want := idHistory(r.insert(3, 1))
	d := r.startDev("--no-relay")
	require.Empty(t, d.at.Database+d.at.Console+d.at.Config)
	require.Contains(t, d.process.stderr.String(), "no real Kafka gets them")
	require.NoFileExists(t, filepath.Join(r.dir, ".postrider/dev.db"))
	r.useSettings("topic=Order-events relay.create_topics.partitions=3 relay.create_topics.replication_factor=-1 kafka.bootstrap.servers=" + d.brokers)
	r.drainLog()
	require.Equal(t, want, d.orders())
	d.interrupt()
}

// These are the README's commands. Only the ports differ, so the quickstart is told the broker's address.
func TestBrowser_FindsTheReadmesEventInDev(t *testing.T) {
	t.Parallel()
	r := newRig(t, onSQLite)
	r.env = nil
	for _, variable := range []string{"PATH", "HOME"} {
		r.env = append(r.env, variable+"="+os.Getenv(variable))
	}
	program := filepath.Join(r.dir, "quickstart")
	require.NoError(t, script(`go build -ldflags=-w -o "$1" ./examples/quickstart`, program))
	readme, err := os.ReadFile(filepath.Join(checkout, "README.md"))
	require.NoError(t, err)
	require.Contains(t, string(readme), "go run ./relay/cmd/postrider dev\n")
	d := r.startDev()
	r.set("kafka.bootstrap.servers", d.brokers)
	var printed string
	for _, args := range []string{"write 42", "consume"} {
		require.Contains(t, string(readme), fmt.Sprintln("go run ./examples/quickstart", args))
		p := r.startBinary(func() (string, error) { return program, nil }, strings.Fields(args)...)
		require.Zero(t, p.wait())
		printed = p.stdout.String()
	}
	require.Equal(t, "reserved: 1\n", printed)
	require.Regexp(t, `(?s)identical.*inventory`, d.command("trace --key 42"))
	d.command("deadletters list --group inventory")
	d.command("doctor")

	base, link, _ := strings.Cut(d.at.Console, "/sign-in")
	b := r.newBrowser(base)
	b.open("/events")
	require.NotContains(t, b.text(), "OrderPlaced")
	b.open("/sign-in" + link)
	b.open("/events")
	b.reloadUntil("OrderPlaced")
	b.follow("#events a")
	b.awaitElement("#payload")
	require.Contains(t, evaluate[string](b, "document.title"), "OrderPlaced · ")
	d.table = "outbox_audit"
	require.Zero(t, d.count("action = 'reveal'"))
}
