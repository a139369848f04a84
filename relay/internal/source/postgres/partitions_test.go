package postgres

import (
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/postrider/postrider/outbox"
	"github.com/postrider/postrider/relay/internal/event"
	"github.com/postrider/postrider/schema"
)

func TestPartitions_ReadsAndMarksSkipClosedPartitions(t *testing.T) {
	t.Parallel()
	ddl, err := schema.Layout{Partitioned: true, Payload: outbox.Bytes}.Print(outbox.Postgres)
	require.NoError(t, err)
	executedScan := regexp.MustCompile(`"Relation Name": "(outbox_events_p\d+)",[^{}]*"Actual Loops": [1-9]`)
	eachServer(t, func(t *testing.T, url string) {
		const start int64 = 200_000_000_000
		s := newSpace(t, url, ddl)
		conn := s.conn()
		fill(t, s, 3000)
		exec(t, conn, "UPDATE outbox_events SET status = 'SENT'")
		exec(t, conn, "SELECT setval(pg_get_serial_sequence('outbox_events', 'id'), $1)", start)
		fill(t, s, 100)
		st := s.open(func(o *event.StoreOptions) { o.Table = ownTable() })
		for range 2 { // without statistics, then with them
			for query, args := range map[string][]any{
				st.reader.sql.forward: {start, 2000, 1 << 20, 2000},
				st.reader.sql.lookup:  {[]int64{start + 1}, []int64{start + 9}, 2000, 1 << 20},
				st.marks.fresh:        st.receipts(sentTo("t", start+1, 100)),
			} {
				if query == st.marks.fresh && strings.HasPrefix(conn.PgConn().ParameterStatus("server_version"), "13.") {
					continue // no partition pruning at run time for UPDATE
				}
				text, _ := plan(t, st, query, args...)
				var scanned []string
				for _, match := range executedScan.FindAllStringSubmatch(text, -1) {
					scanned = append(scanned, match[1])
				}
				require.Equal(t, []string{"outbox_events_p2"}, scanned, query)
			}
			exec(t, conn, "ANALYZE outbox_events")
		}
	})
}
