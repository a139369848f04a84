package config

import (
	"fmt"
	"strings"

	"github.com/postrider/postrider/internal/base/diagnosis"
	"github.com/postrider/postrider/relay/internal/record"
	"github.com/postrider/postrider/relay/internal/text/spelling"
)

// templates checks routes and the default topic.
func (c *checker) templates() {
	switch {
	case c.topicOnlyFromRow():
	case c.Outbox.Columns.AggregateType == "" && !c.Origin("topic").given():
		c.bad("topic", "uses ${aggregate_type} by default, but the table has no such column", diagnosis.Say("set topic to a topic name, or set outbox.columns.topic or outbox.columns.aggregate_type"))
	default:
		c.template("topic", c.Topic, true)
	}
	catchAll := -1
	seen := map[Match]int{}
	for i, r := range c.Routes {
		path := fmt.Sprintf("routes[%d]", i)
		if r.Topic == "" && !c.unread[path+".topic"] {
			c.bad(path, "has no topic", diagnosis.Say("add topic: NAME to the route"))
		} else {
			c.template(path+".topic", r.Topic, true)
		}
		c.template(path+".key", r.Key, false)
		if r.Partition != nil && *r.Partition < 0 {
			c.bad(path+".partition", "cannot be negative", diagnosis.Say("remove it to partition by key"))
		}
		first, again := seen[r.Match]
		switch {
		case catchAll >= 0:
			c.bad(path, fmt.Sprintf("is never reached: routes[%d] matches every event", catchAll), diagnosis.Say("move it up"))
		case again:
			c.bad(path, fmt.Sprintf("is never reached: routes[%d] matches the same events", first), diagnosis.Say("keep one"))
		default:
			seen[r.Match] = i
		}
		if r.Match == (Match{}) && catchAll < 0 {
			catchAll = i
		}
	}
}

// template checks a template's syntax, its variables against the columns, and a topic's letters.
func (c *checker) template(path, text string, topic bool) {
	for _, name := range variables(text) {
		if !c.variable(path, name) {
			return
		}
	}
	if _, err := record.ParseTemplate(text); err != nil {
		c.bad(path, err.Error(), nil)
		return
	}
	if topic {
		if reason := topicTrouble(text); reason != "" {
			c.bad(path, reason, nil)
		}
	}
}

// variable checks one name and says whether it is good.
func (c *checker) variable(path, name string) bool {
	t := c.Outbox.Columns
	column, known := map[string]string{
		"aggregate_type": t.AggregateType, "aggregate_id": t.AggregateID,
		"event_type": t.EventType, "message_key": t.MessageKey + t.AggregateID, "event_id": t.EventID,
	}[name]
	if !known {
		names := record.TemplateVariables
		if c.discovered {
			names = append([]string{"tenant"}, names...)
		}
		next := "use ${" + strings.Join(names, "}, ${") + "}"
		if near := spelling.Nearest(name, names); near != "" {
			next = "did you mean ${" + near + "}?"
		}
		c.bad(path, "unknown variable ${"+showKey(name)+"}", diagnosis.Say(next))
		return false
	}
	if column == "" {
		c.bad(path, "uses ${"+name+"}, but the table has no such column", diagnosis.Say("set outbox.columns."+name+" or remove the variable"))
		return false
	}
	return true
}

// variables lists the names between "${" and "}".
func variables(text string) []string {
	var names []string
	for {
		_, rest, found := strings.Cut(text, "${")
		name, tail, closed := strings.Cut(rest, "}")
		if !found || !closed {
			return names
		}
		names = append(names, name)
		text = tail
	}
}
