package config

import (
	"fmt"
	"strings"
	"time"
	"unicode"
	"unicode/utf8"

	"github.com/postrider/postrider/internal/base/diagnosis"
)

// Consumers declares the consumer groups whose delay and dead letters count as problems.
type Consumers struct {
	Groups   []string      // These are exact names.
	MaxDelay time.Duration // A group's oldest unread record may be this old.
}

const maxConsumerGroups, maxGroupName = 200, 255

func (c *checker) consumers() {
	const key = "consumers.groups"
	c.duration("consumers.max_delay", c.Consumers.MaxDelay, time.Second, 30*24*time.Hour)
	groups := c.Consumers.Groups
	if len(groups) > maxConsumerGroups {
		c.bad(key, fmt.Sprintf("has %d groups", len(groups)), diagnosis.Say(fmt.Sprintf("list at most %d", maxConsumerGroups)))
		return
	}
	for i, name := range groups {
		switch {
		case c.unread[fmt.Sprintf("%s[%d]", key, i)]:
		case strings.TrimSpace(name) == "", len(name) > maxGroupName, !utf8.ValidString(name), strings.ContainsFunc(name, unicode.IsControl):
			c.bad(key, show(name)+" is not a group name", diagnosis.Say(fmt.Sprintf("use the consumer's group.id, of up to %d bytes", maxGroupName)))
		case strings.Contains(name, "*"):
			c.bad(key, show(name)+" is a pattern", diagnosis.Say("list each group by its exact name, such as [inventory, points]"))
		}
	}
}
