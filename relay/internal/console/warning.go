package console

import (
	"fmt"
	"html/template"
	"regexp"
	"slices"
	"strings"
	"sync"
)

// A repair's warnings are English text, which the commands, the API and the other relays share. The console
// therefore recognizes one by its wording, which is the English form of a message named warning.*.

type warningForm struct {
	english *regexp.Regexp
	key     string
}

var warningForms = sync.OnceValue(func() (forms []warningForm) {
	for key, m := range messages() {
		if strings.HasPrefix(key, "warning.") {
			pattern := strings.ReplaceAll(regexp.QuoteMeta(m[english]), "%v", "(.*?)")
			forms = append(forms, warningForm{regexp.MustCompile("(?s)^" + pattern + "$"), key})
		}
	}
	// The longer wording wins, because the value of a shorter one may be a whole warning.
	slices.SortFunc(forms, func(a, b warningForm) int { return len(b.english.String()) - len(a.english.String()) })
	return forms
})

// translateWarning returns text itself if no message has its wording.
func (l locale) translateWarning(text string) string {
	for _, form := range warningForms() {
		if m := form.english.FindStringSubmatch(text); m != nil {
			var values []any
			for _, value := range m[1:] {
				values = append(values, l.translateWarning(value))
			}
			return l.translate(form.key, values...)
		}
	}
	return text
}

// formatWarning shows a warning or an error in one language: the page's if it is known, and otherwise English.
func (s *Server) formatWarning(l locale, canOperate bool, text string) template.HTML {
	if translated := l.translateWarning(text); translated != text {
		return template.HTML(template.HTMLEscapeString(s.complete(translated)))
	}
	return template.HTML(fmt.Sprintf(`<span lang="en">%s</span>`, s.linkRemedy(canOperate, asSentences(text))))
}
