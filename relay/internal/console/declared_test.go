package console

import (
	"errors"
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
)

func TestOverview_WarnsOfRecordsDeletedBeforeADeclaredGroupReadThem(t *testing.T) {
	f := newRunningFixture(t)
	f.server.Config.Consumers.Groups, f.role = []string{"points"}, Totals
	f.publishOldEvent()
	f.publishOldEvent()
	deleted, err := kadm.NewClient(f.client).DeleteRecords(t.Context(), kadm.OffsetsFromRecords(kgo.Record{Topic: "orders", Offset: 1}))
	f.must(errors.Join(err, deleted.Error()))
	require.Equal(t, "warning consumers_records_deleted", f.firstVerdict())
	f.get("/").want(200, "may have lost events").without("points")
	f.get("/api/v1/overview").want(200).without("points")
	f.role = Viewer
	f.get("/").want(200, "Uncommitted offsets deleted from orders: 2", "only transaction markers and aborted records")
	f.get("/api/v1/overview").want(200, `"deleted":{"offsets":{"orders":2},"warning":true}`)
}

func TestOverview_JudgesDeclaredGroupsWithoutNamingThemToVisitors(t *testing.T) {
	for want, c := range map[string]struct {
		group, shown string
		prepare      func(deadLetterFixture)
	}{
		"healthy":                     {"points", "orders: none", func(f deadLetterFixture) { f.write("points", "salaries", "e1", "k") }},
		"warning consumers_waiting":   {"points", "orders: 6", deadLetterFixture.publishOldEvent},
		"warning dead_letters":        {"points", `<td class="num">1</td>`, func(f deadLetterFixture) { f.write("points", "orders", "e1", "k") }},
		"warning consumers_unchecked": {"<b>pionts", "has no offsets", func(deadLetterFixture) {}},
	} {
		t.Run(want, func(t *testing.T) {
			f := newRunningFixture(t)
			f.server.Config.Consumers.Groups, f.role = []string{c.group}, Totals
			c.prepare(f)
			require.Equal(t, want, f.firstVerdict())
			f.get("/").want(200).without("points", "pionts")
			f.get("/api/v1/overview").want(200).without("points", "pionts")
			f.role = Viewer
			require.Equal(t, want, f.firstVerdict())
			f.get("/").want(200, `id="declared"`, c.shown).without("<b>pionts")
		})
	}
}
