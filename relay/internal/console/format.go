package console

import (
	"fmt"
	"html/template"
	"reflect"
	"strconv"
	"strings"
	"time"
	"unicode"
	"unicode/utf8"

	"github.com/postrider/postrider/internal/base/diagnosis"
	"github.com/postrider/postrider/relay/internal/event"
)

func (s *Server) templateFuncs(l locale, canOperate bool) template.FuncMap {
	return template.FuncMap{
		"t":          l.translate,
		"url":        s.url,
		"eventURL":   s.eventURL,
		"static":     s.staticURL,
		"lower":      func(v any) string { return strings.ToLower(plainText(v)) },
		"clip":       clipText,
		"remedy":     func(text string, events ...string) template.HTML { return s.linkRemedy(canOperate, text, events...) },
		"lastError":  func(text, eventID string) template.HTML { return s.linkLastError(canOperate, text, eventID) },
		"warning":    func(text string) template.HTML { return s.formatWarning(l, canOperate, text) },
		"steps":      func(text diagnosis.Text) template.HTML { return s.linkSteps(canOperate, capitalize(text)) },
		"clipSteps":  clipSteps,
		"capitalize": capitalize,
		"complete":   func(command any) diagnosis.Text { return s.invocation().Complete(diagnosis.Run(plainText(command))) },
		"embedded":   func() bool { return s.Invocation.Embedded },
		"cause":      func(v any) string { return withoutRemedy(plainText(v)) },
		"name":       formatName,
		"event":      formatEvent,
		"sentence":   func(v any) string { return asSentences(plainText(v)) },
		"isProse":    isProse,
		"number":     formatNumber,
		"bytes":      formatBytes,
		"duration":   l.formatDuration,
		"time":       func(v any) template.HTML { return timeElement(v, formatTimestamp) },
		"ago":        func(v any) template.HTML { return timeElement(v, l.formatRelative) },
	}
}

const noValue = "–"

// indirect follows a pointer, which results use for values that are null in JSON.
func indirect(v any) any {
	if rv := reflect.Indirect(reflect.ValueOf(v)); rv.IsValid() {
		return rv.Interface()
	}
	return nil
}

func plainText(v any) string {
	if v = indirect(v); v == nil {
		return ""
	}
	return fmt.Sprint(v)
}

// clipText shortens a value to limit characters.
func clipText(limit int, v any) string {
	text := plainText(v)
	for i := range text {
		if limit--; limit < 0 {
			return text[:i] + "…"
		}
	}
	return text
}

var nameEscapes = strings.NewReplacer(`\`, `\\`, `"`, `\"`, "\n", `\n`, "\r", `\r`, "\t", `\t`, "  ", ` \u0020`)

// formatName clips an id, key or type, and quotes it if HTML would hide its white space. A nullable value is also
// quoted if it is empty, to distinguish it from NULL.
func formatName(limit int, v any) string {
	text := clipText(limit, v)
	nullable, _ := v.(*string)
	if text != strings.Join(strings.Fields(text), " ") || nullable != nil && text == "" {
		return `"` + nameEscapes.Replace(text) + `"`
	}
	return text
}

// formatEvent names an event by its type, which is what people look for, and then by its id.
func formatEvent(eventType, id any) template.HTML {
	escaped := func(limit int, v any) string { return template.HTMLEscapeString(formatName(limit, plainText(v))) }
	if plainText(eventType) == "" {
		return template.HTML(`<span class="mono">` + escaped(40, id) + "</span>")
	}
	name := escaped(120, eventType)
	if len(name) > 30 { // A table may shorten it.
		name = `<span class="event-type" title="` + name + `"><bdi>` + name + "</bdi></span>"
	}
	return template.HTML(name + ` <span class="event-id mono">` + escaped(40, id) + "</span>")
}

// formatNumber groups digits in thousands. A count that stopped at its bound gets a "+".
func formatNumber(v any) string {
	text := plainText(v)
	switch n := indirect(v).(type) {
	case nil:
		return noValue
	case event.Count:
		if n.Exact {
			return formatNumber(n.Value)
		}
		return formatNumber(n.Value) + "+"
	case float64:
		text = strings.TrimSuffix(strconv.FormatFloat(n, 'f', 1, 64), ".0")
	}
	whole, _, _ := strings.Cut(text, ".")
	for i := len(whole) - 3; i > 0 && text[i-1] != '-'; i -= 3 {
		text = text[:i] + "," + text[i:]
	}
	return text
}

func formatBytes(v any) string {
	n, err := strconv.ParseFloat(plainText(v), 64)
	if err != nil {
		return noValue
	}
	units := []string{"B", "KiB", "MiB", "GiB", "TiB"}
	for n >= 1024 && len(units) > 1 {
		n, units = n/1024, units[1:]
	}
	return formatNumber(n) + " " + units[0]
}

// formatDuration accepts a time.Duration or a number of seconds.
func (l locale) formatDuration(v any) string {
	d, ok := indirect(v).(time.Duration)
	if !ok {
		seconds, err := strconv.ParseFloat(plainText(v), 64)
		if err != nil {
			return noValue
		}
		d = time.Duration(seconds * float64(time.Second))
	}
	switch {
	case d != 0 && d.Abs() < time.Second:
		return l.translate("unit.milliseconds", formatNumber(d.Seconds()*1000))
	case d < time.Minute:
		return l.translate("unit.seconds", formatNumber(d.Seconds()))
	case d < 2*time.Hour:
		return l.translate("unit.minutes", int(d.Minutes()))
	case d < 48*time.Hour:
		return l.translate("unit.hours", int(d.Hours()))
	}
	return l.translate("unit.days", int(d.Hours()/24))
}

func formatTimestamp(t time.Time) string { return t.UTC().Format("2006-01-02 15:04:05.000 UTC") }

func (l locale) formatRelative(t time.Time) string {
	switch d := time.Since(t).Truncate(time.Second); {
	case d > 0:
		return l.translate("time.ago", l.formatDuration(d))
	case d < 0:
		return l.translate("time.in", l.formatDuration(-d))
	}
	return l.translate("time.now")
}

// timeElement accepts a time.Time or an RFC 3339 string.
func timeElement(v any, label func(time.Time) string) template.HTML {
	t, ok := indirect(v).(time.Time)
	if !ok {
		t, _ = time.Parse(time.RFC3339Nano, plainText(v))
	}
	if t.IsZero() {
		return noValue
	}
	return template.HTML(fmt.Sprintf(`<time datetime="%s" title="%s">%s</time>`,
		t.UTC().Format(time.RFC3339), formatTimestamp(t), template.HTMLEscapeString(label(t))))
}

// escapeInvisible spells out control characters, bidirectional overrides and invalid UTF-8 in the text of a
// rendered page, so that no value can hide or reorder text. Attributes are unchanged: forms send them back.
// It relies on html/template having escaped every angle bracket that does not delimit a tag.
func escapeInvisible(page []byte) []byte {
	out := make([]byte, 0, len(page))
	for inTag := false; len(page) > 0; {
		r, size := utf8.DecodeRune(page)
		inTag = r == '<' || inTag && r != '>'
		switch {
		case r == utf8.RuneError && size == 1:
			out = fmt.Appendf(out, `\x%02x`, page[0])
		case !inTag && isInvisible(r):
			out = fmt.Appendf(out, `\u%04x`, r)
		default:
			out = append(out, page[:size]...)
		}
		page = page[size:]
	}
	return out
}

func isInvisible(r rune) bool {
	if r < utf8.RuneSelf {
		return unicode.IsControl(r) && r != '\n' && r != '\r' && r != '\t'
	}
	// Joiners are part of ordinary emoji and of Persian and Indic text.
	return unicode.In(r, unicode.Cc, unicode.Cf, unicode.Zl, unicode.Zp) && !unicode.Is(unicode.Join_Control, r)
}
