package main

import (
	"compress/gzip"
	"context"
	"encoding/json"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/postrider/postrider/outbox"
	"github.com/postrider/postrider/relay/internal/ops/erase"
	"github.com/postrider/postrider/relay/internal/retention"
	"github.com/postrider/postrider/relay/internal/store"
	"github.com/postrider/postrider/relay/internal/tests/testprocess"
)

// customer writes an event whose payload has its key.
func (a *audit) customer(id, aggregateType, key string) {
	a.write(a.t, outbox.Event{ID: id, AggregateType: aggregateType, AggregateID: key, Type: "Changed", Topic: "orders", Payload: []byte(`{"secret":"` + key + `"}`)})
}

func newErasure(t *testing.T) *audit {
	a := newAudit(t, nil)
	a.run(exitDone, "schema", "apply", "--only", "audit")
	a.customer("a-1", "Customer", "ann")
	a.customer("b-1", "Customer", "Ann")
	a.customer("a-2", "Customer", "ann")
	a.run(exitDone, "run", "--until-drained")
	return a
}

func (a *audit) erase(wantCode int, flags ...string) (res erase.Result) {
	a.t.Helper()
	code, out, errOut := a.do(a.t, append([]string{"events", "erase", "--key", "ann", "--reason", "request 1", "--yes", "-o", "json"}, append(flags, a.flags...)...)...)
	require.Equal(a.t, wantCode, code, out+errOut)
	require.NotContains(a.t, out+errOut, "secret")
	require.NoError(a.t, json.Unmarshal([]byte(out), &res), errOut)
	return res
}

func (a *audit) eventIDs() (ids []string) {
	for _, e := range a.list(a.t) {
		ids = append(ids, e.EventID)
	}
	return ids
}

// archive prunes the sent rows into files of two, and returns their directory.
func (a *audit) archive() string {
	dir := a.t.TempDir()
	a.exec("UPDATE outbox_events SET sent_at = '%s' WHERE status = 'SENT'", ago(48*time.Hour))
	a.run(exitDone, "prune", "--yes", "--set=retention.sent=1d", "--set=retention.mode=archive", "--set=retention.batch=2", "--set=retention.archive_dir="+dir)
	return dir
}

func archiveFiles(t *testing.T, dir string) (paths []string, text string) {
	paths, err := filepath.Glob(filepath.Join(dir, "*", "*"))
	require.NoError(t, err)
	for _, path := range paths {
		f, err := os.Open(path)
		require.NoError(t, err)
		unzipped, err := gzip.NewReader(f)
		require.NoError(t, err)
		lines, err := io.ReadAll(unzipped)
		require.NoError(t, err)
		require.NoError(t, f.Close())
		text += string(lines)
	}
	return paths, text
}

func TestErase_DeletesOnlyTheKeysSettledRows(t *testing.T) {
	a := newErasure(t)
	a.customer("o-1", "Order", "ann")
	a.customer("a-3", "Customer", "ann")
	a.customer("a-4", "Customer", "ann")
	a.exec("UPDATE outbox_events SET status = 'DEAD' WHERE event_id = 'a-3'")
	all := a.eventIDs()
	require.Contains(t, a.run(exitConflict, "events", "erase", "--key", "ann", "--reason", "r", "--yes"), `several aggregate types: ["Customer" "Order"]`)
	a.flags = []string{"--aggregate-type", "Customer"}
	require.Contains(t, a.run(exitUsage, "events", "erase", "--key", "ann", "--reason", "r"), "erase for good 2 rows of Customer")
	a.run(exitUsage, "events", "erase", "--key", "ann", "--yes")
	require.EqualValues(t, 2, a.erase(exitConflict, "--dry-run").Rows)
	require.Equal(t, all, a.eventIDs())

	res := a.erase(exitConflict)
	require.Equal(t, []int64{2, 2}, []int64{res.Rows, res.Left})
	require.Equal(t, []string{"b-1", "o-1", "a-3", "a-4"}, a.eventIDs())

	a.flags = nil
	a.run(exitDone, "events", "discard", "a-3", "--reason", "erasure", "--yes")
	a.run(exitDone, "run", "--until-drained")
	require.EqualValues(t, 2, a.erase(exitDone, "--aggregate-type", "Customer").Rows)
	require.Zero(t, a.erase(exitDone, "--aggregate-type", "Customer").Rows)
	require.Equal(t, []string{"b-1", "o-1"}, a.eventIDs())
	a.run(exitDone, "verify")
}

func TestErase_LeavesNoKeyInTheAuditTable(t *testing.T) {
	a := newErasure(t)
	for _, key := range []string{"ann", "Ann"} {
		a.run(exitDone, "events", "replay", "--key", key, "--reason", key+" asked", "--yes")
	}
	a.run(exitDone, "run", "--until-drained")
	require.Equal(t, 1, a.erase(exitDone, "--reason", "planned for ann").AuditEntries)
	entries := a.run(exitDone, "events", "audit")
	require.NotRegexp(t, `\bann\b`, entries)
	require.Regexp(t, `(?s)erase +\S+ +2 +completed .*rows=2 +planned for \(erased\)\n.*key=Ann .*Ann asked`, entries)
}

func TestErase_TakesTheKeyOutOfAnEntryThatSelectedByID(t *testing.T) {
	a := newErasure(t)
	a.run(exitDone, "events", "replay", "a-2", "b-1", "--reason", "lost", "--yes")
	a.run(exitDone, "run", "--until-drained")
	require.Equal(t, 1, a.erase(exitDone).AuditEntries)
	entries := a.run(exitDone, "events", "audit", "-o", "json")
	require.NotContains(t, entries, `"ann"`)
	require.Contains(t, entries, `"Ann"`)
}

func TestErase_RewritesTheArchivesThatItIsGiven(t *testing.T) {
	a := newErasure(t)
	dir := a.archive()
	files, before := archiveFiles(t, dir)
	a.flags = []string{"--set=retention.sent=1d", "--set=retention.mode=archive", "--set=retention.archive_dir=" + dir}
	require.Contains(t, a.erase(exitConflict).Remaining[0].Reason, "add --archive "+dir)
	require.EqualValues(t, 2, a.erase(exitDone, "--archive", dir, "--archive", files[0], "--dry-run").ArchivedRows)
	_, text := archiveFiles(t, dir)
	require.Equal(t, before, text)

	require.NoError(t, os.WriteFile(filepath.Join(dir, ".tmp", "postrider-partial-1"), []byte("ann"), 0o600))
	res := a.erase(exitDone, "--archive", dir)
	require.Equal(t, []int64{2, 2}, []int64{res.ArchivedRows, int64(res.Files)})
	require.Equal(t, "orders", res.Kafka[0].Topic)
	after, text := archiveFiles(t, dir)
	require.Equal(t, files, after)
	require.NotContains(t, text, "ann")
	require.Contains(t, before, strings.Split(text, "\n")[1], "the other row is as it was")
	require.Zero(t, a.erase(exitDone, "--archive", dir).ArchivedRows)
	a.run(exitDone, "archive", "restore", dir)
	require.Equal(t, []string{"b-1"}, a.eventIDs())
}

func TestErase_ReportsArchivesThatItCannotTrust(t *testing.T) {
	a := newErasure(t)
	dir := a.archive()
	files, before := archiveFiles(t, dir)
	a.exec("ALTER TABLE outbox_events RENAME TO renamed")
	a.flags = []string{"--set", "outbox.table=renamed"}
	require.Contains(t, a.erase(exitConflict, "--archive", dir).Remaining[0].Reason, "another table")
	_, text := archiveFiles(t, dir)
	require.Equal(t, before, text)

	require.NoError(t, os.Truncate(files[0], 300))
	res := a.erase(exitConflict, "--archive", files[0], "--archive", files[1])
	require.EqualValues(t, 1, res.ArchivedRows)
	require.Len(t, res.Remaining, 1)
	require.Contains(t, res.Remaining[0].Reason, "damaged")
	a.run(exitNotFound, "events", "erase", "--key", "ann", "--reason", "r", "--archive", filepath.Join(dir, "none"))
}

func TestErase_SaysWhenKafkaForgets(t *testing.T) {
	a := newErasure(t)
	set := func(topic, name, value string) {
		_, err := kadm.NewClient(a.client).AlterTopicConfigs(t.Context(), []kadm.AlterConfig{{Name: name, Value: &value}}, topic)
		require.NoError(t, err)
	}
	set("orders", "retention.ms", "7200000")
	set("orders", "segment.ms", "3600000")
	copies := a.erase(exitDone, "--dry-run").Kafka
	require.Len(t, copies, 1)
	require.WithinDuration(t, time.Now().Add(3*time.Hour), *copies[0].ForgottenBy, 10*time.Minute)

	set("orders", "cleanup.policy", "compact")
	set("points.dead", "retention.ms", "-1")
	a.deadLetter("points", "e-0") // Its key is 7.
	a.flags = []string{"--set", "consumers.groups=points"}
	copies = a.erase(exitDone, "--dry-run").Kafka
	require.Len(t, copies, 1)
	require.Nil(t, copies[0].ForgottenBy)
	require.Regexp(t, `points.dead +never .*open dead letters of the key \(1\).*deadletters trim .*--group points`,
		a.run(exitDone, "events", "erase", "--key", "7", "--reason", "r"))

	code, out, errOut := postrider(t, "events", "erase", "--key", "ann", "--reason", "r", "--yes", "--database-url", a.url)
	require.Zero(t, code, errOut)
	require.Regexp(t, `(?s)erased 2 rows.*orders +unknown`, out)
}

func TestErase_WaitsForAPrune(t *testing.T) {
	a := newErasure(t)
	var stderr testprocess.Output
	done := make(chan int, 1)
	c := &cli{errOut: io.Discard}
	c.config.databaseURL = a.url
	require.NoError(t, c.lookStore(t.Context(), func(_ *store.Target, box store.Outbox) error {
		return retention.WithLock(t.Context(), box.Queue(), func(context.Context) error {
			go func() {
				done <- run(t.Context(), []string{"events", "erase", "--key", "ann", "--reason", "r", "--yes", "--database-url", a.url}, nil, io.Discard, &stderr)
			}()
			require.Eventually(t, func() bool { return strings.Contains(stderr.String(), "waiting") }, time.Minute, 10*time.Millisecond)
			require.Len(t, a.eventIDs(), 3)
			return nil
		})
	}))
	require.Zero(t, <-done, stderr.String())
	require.Equal(t, []string{"b-1"}, a.eventIDs())
}

func TestErase_DeletesNoRowOfAnotherTable(t *testing.T) {
	a := newErasure(t)
	a.exec("CREATE TABLE receipts (event INTEGER REFERENCES outbox_events (id) ON DELETE CASCADE)")
	require.Contains(t, a.run(exitConflict, "events", "erase", "--key", "ann", "--reason", "r", "--yes"), "would also delete rows of")
	require.Len(t, a.eventIDs(), 3)
}
