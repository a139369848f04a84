package e2e

import (
	"fmt"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/postrider/postrider/relay/internal/event/preflight"
	"github.com/postrider/postrider/relay/internal/record/partitioner"
)

func (r *rig) publishWithCRC32() {
	client := r.kafkaClient(kgo.RecordPartitioner(kgo.ManualPartitioner()))
	defer client.Close()
	var records []*kgo.Record
	for i := range 40 {
		key := fmt.Append(nil, "k", i)
		records = append(records, &kgo.Record{Topic: r.name, Key: key, Partition: partitioner.CRC32.Of(key, 3)})
	}
	require.NoError(r.t, client.ProduceSync(r.t.Context(), records...).FirstErr())
}

func (r *rig) partitionerNote() string {
	r.t.Helper()
	report, _, _ := r.diagnose()
	all := append(report.Findings, report.Notes...)
	i := slices.IndexFunc(all, func(f preflight.Finding) bool { return f.ID == "order.partitioner" })
	require.NotEqual(r.t, -1, i, "%+v", report)
	return all[i].Evidence.String()
}

func TestDoctor_NotesMovingKeysBeforeAndAfterATakeover(t *testing.T) {
	t.Parallel()
	r := newRig(t, onSQLite)
	r.publishWithCRC32()
	require.Contains(t, r.partitionerNote(), "crc32 fits them all", "before schema apply")
	r.ownTable()
	r.finds("order.partitioner")
	r.insert(40, 40)
	r.ok("run", "--until-drained", "--set", "record.partitioner=murmur2")
	r.set("topic", "${aggregate_type}")
	r.exec("UPDATE outbox_events SET topic = '" + r.name + "'")
	require.Contains(t, r.partitionerNote(), "moved already")
}

func TestDoctor_NotesMovingKeysBeforeLogOnlyModeStarts(t *testing.T) {
	onlyOn(t, []string{onPostgres, onMySQL, onMariaDB}, func(t *testing.T, r *rig) {
		r.publishWithCRC32()
		r.eventRouterTable("json")
		r.set("topic", r.name[:len(r.name)-1]+"${aggregate_type}")
		require.Contains(t, r.partitionerNote(), "crc32 fits them all; the topic fits this outbox's template")
		r.set("topic", "${aggregate_type}")
		r.exec(fmt.Sprintf("INSERT INTO outboxevent VALUES ('%s', '%s', 'k', 'Created', '{}')", eventRouterID(1), r.name))
		require.Regexp(t, "crc32 fits them all$", r.partitionerNote())
	})
}

func TestDoctor_NotesMovingKeysOfATableThatTheRelayCannotUseYet(t *testing.T) {
	onlyOn(t, []string{onPostgres, onMySQL}, func(t *testing.T, r *rig) {
		r.publishWithCRC32()
		r.articleTable()
		r.insert(1, 1)
		r.exec("UPDATE " + r.table + " SET aggregate_type = '" + r.name + "'")
		r.set("topic", "${aggregate_type}")
		require.Regexp(t, "crc32 fits them all$", r.partitionerNote())
		r.exec("GRANT SELECT ON " + r.table + " TO " + r.unprivilegedUser())
		require.Regexp(t, "crc32 fits them all$", r.partitionerNote())
	})
}
