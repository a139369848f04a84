package console

import (
	"testing"

	"github.com/stretchr/testify/require"
)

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
