package ops

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/postrider/postrider/relay/internal/event"
)

func TestParseCause(t *testing.T) {
	for text, want := range map[string]Cause{
		"[permanent] MESSAGE_TOO_LARGE: topic a.b: 9 bytes (max.message.bytes) (raise it (or not))": {
			Match: "[permanent] MESSAGE_TOO_LARGE: topic a.b:", Code: "MESSAGE_TOO_LARGE", Topic: "a.b",
			Message: "topic a.b: 9 bytes (max.message.bytes)", Remedy: "raise it (or not)"},
		"redirected to topic a: [permanent] X: topic a: missing (create it)": {
			Match: "[permanent] X: topic a:", Code: "X", Topic: "a", Message: "topic a: missing", Remedy: "create it"},
		`[permanent] X: topic "b/\"ad" contains '/' (rename it)`: {
			Match: `[permanent] X: topic "b/\"ad"`, Code: "X", Topic: `b/"ad`, Message: `topic "b/\"ad" contains '/'`, Remedy: "rename it"},
		"[relay] X: full (buffer.memory)":      {Match: "[relay] X:", Code: "X", Message: "full (buffer.memory)"},
		"[relay] X: cut (by the col":           {Match: "[relay] X:", Code: "X", Message: "cut (by the col"},
		"TimeoutException: expiring 3 records": {Match: "TimeoutException: expiring", Message: "TimeoutException: expiring 3 records"},
		"HTTP 503\nat Sender":                  {Match: "HTTP 503", Message: "HTTP 503\nat Sender"},
		" ":                                    {},
	} {
		require.Equal(t, want, parseCause(text), text)
	}
}

func FuzzCausesCountWhatTheirFilterSelects(f *testing.F) {
	f.Add("[permanent] A: topic orders: x (do it)|[permanent] A: topic orders2: x|[permanent] AB: y")
	f.Add("timeout|read timeout|timeout after 5 s||\xff|\x00boom\xff|[relay] A: ) (")
	f.Fuzz(func(t *testing.T, texts string) {
		var rows []event.EventRow
		for text := range strings.SplitSeq(texts, "|") {
			rows = append(rows, event.EventRow{LastError: text})
		}
		covered := map[int]bool{}
		for _, c := range groupByCause(rows, true) {
			var selected int64
			for i, row := range rows {
				if strings.Contains(row.LastError, c.Match) && (c.Match != "" || parseCause(row.LastError).Match == "") {
					covered[i] = true
					selected++
				}
			}
			require.NoError(t, setFilter(new(event.Filter), "error", c.Match))
			require.Positive(t, selected)
			require.Equal(t, selected, c.Failed.Value)
		}
		require.Len(t, covered, len(rows))
	})
}
