package infer

import (
	"regexp"
	"strings"

	"github.com/postrider/postrider/internal/base/diagnosis"
	"github.com/postrider/postrider/relay/internal/text/credential"
)

var (
	textArray    = regexp.MustCompile(`^(text|(character varying|varchar)(\(\d+\))?)\[\]$`)
	headerNames  = regexp.MustCompile(`(?i)headers?_?(key|name)s?$`)
	headerValues = regexp.MustCompile(`(?i)headers?_?val(ue)?s?$`)
)

func (in *inference) headers() {
	in.pick("headers", headersRole, func(c *column) bool { return holdsJSON(c) || len(whole(c)) == 0 && c.kind != binary })
	if in.has(columnKeys + "headers") {
		return
	}
	arrays := func(name *regexp.Regexp) []*column {
		return in.free(func(c *column) bool { return textArray.MatchString(c.sqlType) && name.MatchString(c.name) })
	}
	if names, values := arrays(headerNames), arrays(headerValues); len(names) == 1 && len(values) == 1 {
		in.used[names[0]], in.used[values[0]] = true, true
		in.set(columnKeys+"headers", "json_object("+names[0].name+", "+values[0].name+")", "arrays named like the names and values of headers")
		return
	}
	for _, c := range in.free(func(c *column) bool { return strings.Contains(c.forms[0], "header") }) {
		in.used[c] = true
		if in.value("relay.after_send") == "delete" && in.inUse(c) {
			in.ask(c.name+" cannot be published as headers, and would be deleted with its row",
				diagnosis.Say("to publish the events without it, add "+ignoreFlag(c)), diagnosis.Say("or map a JSON object with --set outbox.columns.headers=SOURCE"))
		} else {
			in.warn("%s is not published: outbox.columns.headers needs a JSON object", c.name)
		}
	}
}

func (in *inference) denyCredentials() {
	var deny []any
	for _, pattern := range credential.Patterns {
		deny = append(deny, pattern)
	}
	in.set("record.headers.deny", deny, "these names may be credentials")
}
