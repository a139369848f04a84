package ops

import (
	"regexp"
	"slices"
	"strings"

	"github.com/postrider/postrider/relay/internal/record"
)

var templateVariable = regexp.MustCompile(`\\\$\\\{\w+\\\}`) // after regexp.QuoteMeta

// TopicPattern matches the topics of a route. Only a static topic can be matched under its new name.
func TopicPattern(router record.Router, route record.Route) (pattern *regexp.Regexp, static bool) {
	if route.Topic.Empty() {
		route.Topic = router.Default
	}
	name, static := RouteTopic(router, route)
	quoted := regexp.QuoteMeta(strings.ToValidUTF8(name, "?"))
	return regexp.MustCompile("^" + templateVariable.ReplaceAllString(quoted, ".+") + "$"), static
}

// FitsTemplate returns a test of whether a route could send events to a topic, which may be another outbox's all the same.
func FitsTemplate(router record.Router) func(topic string) bool {
	var patterns []*regexp.Regexp
	for _, route := range append(slices.Clip(router.Routes), record.Route{}) {
		if pattern, static := TopicPattern(router, route); static || router.Rename == nil {
			patterns = append(patterns, pattern)
		}
	}
	return func(topic string) bool {
		return slices.ContainsFunc(patterns, func(p *regexp.Regexp) bool { return p.MatchString(topic) })
	}
}
