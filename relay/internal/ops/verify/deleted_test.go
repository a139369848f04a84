package verify

import (
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/postrider/postrider/relay/internal/ops/extsort"
	"github.com/postrider/postrider/relay/internal/store"
	"github.com/postrider/postrider/relay/internal/tests/kafkatest"
)

func TestRecordsThatAreDeletedDuringTheCheckAreExpired(t *testing.T) {
	t.Parallel()
	const beforeTheRead = -1
	for name, c := range map[string]struct {
		after, start     int64 // After the record at one offset is read, the log starts at the other.
		expired, missing int64 // The last of eleven rows never had a record.
	}{
		"none":                  {after: 99, missing: 1},
		"some, before the read": {beforeTheRead, 5, 5, 1},
		"some, during the read": {1, 6, 4, 1},
		"only those read":       {7, 8, 0, 1},
	} {
		for _, receipts := range []bool{true, false} {
			t.Run(fmt.Sprint(name, "/receipts=", receipts), func(t *testing.T) {
				t.Parallel()
				seed, ctx := kafkatest.RealBroker(t), kafkatest.Context(t)
				client, name := kafkatest.Client(t, seed), kafkatest.NewTopic(t, seed, 1, map[string]string{"retention.ms": "-1"})
				checker := &Checker{cfg: &store.Target{}, client: client, admin: kadm.NewClient(client), topics: map[string]*topic{}}
				m := newMatcher(checker.topics, 20, extsort.RunEntries)
				defer m.close()
				for n := range int64(11) {
					record := &kgo.Record{Topic: name, Offset: n, Key: []byte("k"), Value: fmt.Append(nil, n), Timestamp: time.Now().Add(time.Duration(n-11) * time.Hour),
						Headers: []kgo.RecordHeader{{Key: "event_id", Value: fmt.Append(nil, "e", n)}}}
					if n < 10 {
						require.NoError(t, client.ProduceSync(ctx, record).FirstErr())
					}
					row := checker.observed(record)
					if row.IsRow, row.Seq, row.RowKey = true, n+1, 1; !receipts {
						row.At.Offset = -1
					}
					require.NoError(t, m.add(row))
				}
				topic, err := checker.topic(ctx, name)
				require.NoError(t, err)
				topic.Bytes = 1
				require.NoError(t, topic.settle(ctx, checker.admin, time.Minute))
				reached := func(offset int64) {
					if offset == c.after {
						kafkatest.DeleteRecords(t, seed, name, 0, c.start)
					}
				}
				reached(beforeTheRead)
				require.NoError(t, checker.read(ctx, topic, -1, 0, func(e *entry) error {
					reached(e.At.Offset)
					return m.add(e)
				}))
				require.NoError(t, m.finish(ctx))
				require.Equal(t, Report{Expired: c.expired, Totals: Totals{Missing: c.missing}}, Report{Expired: m.Expired, Totals: m.Totals})
			})
		}
	}
}
