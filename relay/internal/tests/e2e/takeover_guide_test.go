package e2e

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"golang.org/x/sync/errgroup"

	"github.com/postrider/postrider/relay/internal/tests/tier"
)

// The guide's commands and settings replace a confluent-kafka poller under writes, go back to it, and replace it again.
// One consumer runs throughout, and only its output is judged.
func TestTakeoverGuide_KeepsEveryKeyOnItsPartitionAndInOrder(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	g := newTakeover(newRig(t, onPostgres))
	poller, consumer := g.startPoller(), g.startPython("consumer.py", g.brokers, g.topic)
	g.awaitCount("sent_at IS NULL", 0)
	stopWriting := g.keepWriting()

	g.ok(g.block("2. ", "sh", 0))
	if _, err := exec.LookPath("kcat"); err == nil {
		g.requireShown(g.block("3. ", "text", 0), g.ok(g.block("3. ", "sh", 0)))
	}
	g.requireShown(g.block("3. ", "text", 1), g.ok(g.block("3. ", "sh", 1)))
	g.addSetting(g.block("3. ", "yaml", 0))

	doctor := g.shell(g.block("4. ", "sh", 0))
	doctor.wait()
	g.requireShown(g.block("4. ", "text", 0), doctor.stdout.String())
	g.exec(regexp.MustCompile(`CREATE INDEX.*`).FindString(doctor.stdout.String()))
	g.addSetting(g.block("4. ", "yaml", 0))
	require.NotContains(t, g.ok("postrider doctor"), "record.partitioner")
	g.requireShown(g.block("4. ", "text", 1), g.ok(g.block("4. ", "sh", 1)))

	for range 2 {
		g.awaitEveryKey()
		require.Zero(t, poller.stop())
		g.env = append(g.env, g.ok(g.block("5. ", "sh", 0)+`printf CUTOVER=%s "$CUTOVER"`))
		relay := g.shell("exec " + g.block("6. ", "sh", 0))
		g.awaitEveryKey()
		require.Contains(t, g.ok(g.block("7. ", "sh", 0)), "0 missing, 0 duplicated, 0 altered, 0 out of order")

		require.Zero(t, relay.stop())
		require.NotContains(t, g.ok(g.block("Going back", "sh", 0)), "order-")
		poller = g.startPoller()
	}
	g.awaitEveryKey()
	stopWriting()
	g.awaitCount("sent_at IS NULL", 0)
	require.Equal(t, 3, g.shell("postrider verify --repair --yes").wait(), "without --since, the rows between the cutovers fail the check")
	require.Zero(t, g.count("sent_at IS NULL"), "a repair has queued the poller's events again")

	written := g.count("true")
	require.Equal(t, written, len(g.recordsIn(g.topic)))
	g.await("the consumer", func() bool { return consumer.isOver() || strings.Count(consumer.stdout.String(), "\n") >= written })
	require.False(t, consumer.isOver())
	partitions, versions := map[string]string{}, map[string]int{}
	for line := range strings.Lines(consumer.stdout.String()) {
		key := strings.Fields(line)[1]
		if versions[key] == 0 {
			partitions[key] = strings.Fields(line)[0]
		}
		require.Equal(t, fmt.Sprintln(partitions[key], key, "OrderChanged", versions[key]), line)
		versions[key]++
	}
	require.Len(t, versions, takeoverKeys)
	t.Logf("%d events", written)
}

const takeoverKeys = 100

// takeover follows docs/migrate/existing-table.md with nothing in its environment but what the guide sets.
type takeover struct {
	*rig
	guide, topic, python string
}

func newTakeover(r *rig) *takeover {
	g := &takeover{rig: r, topic: r.name + "_orders", python: pythonWithLibrdkafka(r.t)}
	text, err := os.ReadFile(filepath.Join(checkout, "docs/migrate/existing-table.md"))
	require.NoError(r.t, err)
	g.guide = strings.NewReplacer("postgres://relay@db/shop", "'"+r.url+"'", "kafka:9092", r.brokers, "shop", r.name, "orders", g.topic).Replace(string(text))
	postrider, err := current()
	require.NoError(r.t, err)
	require.NoError(r.t, os.Symlink(postrider, filepath.Join(r.dir, "postrider")))
	r.env = []string{"PATH=" + r.dir + ":" + os.Getenv("PATH"), "POSTRIDER_HTTP_LISTEN=127.0.0.1:0"}

	r.table = "outbox_message"
	r.createTopic(g.topic, 12, nil)
	r.exec(`CREATE TABLE outbox_message (id bigserial PRIMARY KEY, aggregate_id text NOT NULL, event_type text NOT NULL,
		payload text NOT NULL, created_at timestamptz NOT NULL DEFAULT now(), sent_at timestamptz)`)
	for ; r.written < 1000; r.written++ {
		require.NoError(r.t, g.write(r.written))
	}
	return g
}

func (g *takeover) write(n int) error {
	_, err := g.db.Exec("INSERT INTO outbox_message (aggregate_id, event_type, payload) VALUES ($1, 'OrderChanged', $2)",
		fmt.Sprint("order-", n%takeoverKeys), fmt.Sprintf(`{"version": %d}`, n/takeoverKeys))
	return err
}

// keepWriting starts writers that each have their own keys.
func (g *takeover) keepWriting() (stop func()) {
	const writers = 4
	ctx, cancel := context.WithCancel(g.t.Context())
	g.db.SetMaxIdleConns(writers + 1)
	var all errgroup.Group
	for w := range writers {
		all.Go(func() (err error) {
			for n := g.written + w; err == nil && ctx.Err() == nil; n += writers {
				err = g.write(n)
				time.Sleep(10 * time.Millisecond)
			}
			return err
		})
	}
	return func() {
		cancel()
		require.NoError(g.t, all.Wait())
	}
}

// awaitEveryKey waits until the current publisher has sent several new events of each key.
func (g *takeover) awaitEveryKey() {
	query := "SELECT aggregate_id FROM outbox_message WHERE sent_at IS NOT NULL AND id > " +
		g.column("SELECT max(id) FROM outbox_message")[0] + " GROUP BY 1 HAVING count(*) > 5"
	g.await("new events of every key", func() bool { return len(g.column(query)) == takeoverKeys })
}

func (g *takeover) startPoller() *process {
	return g.startPython("poller.py", g.url, g.brokers, g.topic)
}

func (g *takeover) startPython(program string, args ...string) *process {
	path, err := filepath.Abs("testdata/takeover/" + program)
	require.NoError(g.t, err)
	return g.startBinary(func() (string, error) { return g.python, nil }, append([]string{path}, args...)...)
}

// block returns the nth code block in a language below the heading that begins with the given text.
func (g *takeover) block(heading, language string, n int) string {
	_, section, _ := strings.Cut(g.guide, "## "+heading)
	section, _, _ = strings.Cut(section, "\n##")
	blocks := regexp.MustCompile("(?s)```"+language+"\n(.*?)```").FindAllStringSubmatch(section, -1)
	require.Greater(g.t, len(blocks), n, heading)
	return blocks[n][1]
}

// shell keeps the variables that the commands export, as a terminal would.
func (g *takeover) shell(commands string) *process {
	p := g.startBinary(func() (string, error) { return "bash", nil }, "-ec", commands)
	for _, export := range regexp.MustCompile(`(?m)^export (.*)`).FindAllStringSubmatch(commands, -1) {
		g.env = append(g.env, export[1])
	}
	return p
}

func (g *takeover) ok(commands string) string {
	g.t.Helper()
	p := g.shell(commands)
	require.Zero(g.t, p.wait(), "%s\n%s", commands, p.stdout.String())
	return p.stdout.String()
}

// addSetting puts the last line of a snippet into the generated file, below the line that precedes it in the snippet.
func (g *takeover) addSetting(snippet string) {
	file, err := os.ReadFile(filepath.Join(g.dir, "postrider.yaml"))
	require.NoError(g.t, err)
	lines := strings.Split(strings.TrimSpace(snippet), "\n")
	parent, setting := "\n"+lines[len(lines)-2]+"\n", lines[len(lines)-1]+"\n"
	require.Contains(g.t, string(file), parent)
	g.saveFile("postrider.yaml", strings.Replace(string(file), parent, parent+setting, 1))
}

// requireShown ignores numbers and spacing, which differ between runs.
func (g *takeover) requireShown(shown, output string) {
	g.t.Helper()
	varying := regexp.MustCompile(`[\d\s]+`)
	for part := range strings.SplitSeq(shown, "…") {
		require.Contains(g.t, varying.ReplaceAllString(output, ""), varying.ReplaceAllString(part, ""), output)
	}
}
