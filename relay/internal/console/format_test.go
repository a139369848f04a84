package console

import (
	"testing"
	"time"

	"github.com/postrider/postrider/relay/internal/event"
)

func TestValuesAreFormattedForReading(t *testing.T) {
	t.Parallel()
	seconds := 90.0
	for _, c := range [][2]string{
		{formatNumber(999), "999"},
		{formatNumber(-123456), "-123,456"},
		{formatNumber(1234567.26), "1,234,567.3"},
		{formatNumber(event.Count{Value: 10000}), "10,000+"},
		{formatNumber((*int64)(nil)), noValue},
		{formatBytes(1536), "1.5 KiB"},
		{english.formatDuration(0), "0 s"},
		{english.formatDuration(2500 * time.Microsecond), "2.5 ms"},
		{english.formatDuration(&seconds), "1 min"},
		{chinese.formatRelative(time.Now().Add(-80 * time.Hour)), "3 天前"},
		{english.formatRelative(time.Now().Add(80 * time.Hour)), "in 3 days"},
		{string(timeElement((*string)(nil), formatTimestamp)), noValue},
		{clipText(2, "订单"), "订单"},
		{clipText(2, "订单号"), "订单…"},
	} {
		if c[0] != c[1] {
			t.Errorf("got %q, want %q", c[0], c[1])
		}
	}
}

func TestInvisibleCharactersAreSpelledOut(t *testing.T) {
	t.Parallel()
	for page, want := range map[string]string{
		"<td>a\u202eb\x1b[0m\u200b\xff</td>": `<td>a\u202eb\u001b[0m\u200b\xff</td>`,
		"<pre>订单\n\t👩\u200d💻</pre>":          "<pre>订单\n\t👩\u200d💻</pre>",
		"<input value=\"a\u202eb\">\u202e":   "<input value=\"a\u202eb\">" + `\u202e`,
	} {
		if got := string(escapeInvisible([]byte(page))); got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}
