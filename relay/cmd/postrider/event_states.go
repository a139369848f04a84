package main

import (
	"fmt"
	"slices"
	"strings"

	"github.com/postrider/postrider/relay/internal/event"
	"github.com/postrider/postrider/relay/internal/ops"
)

// warnStatusCollisions points out each --status name that the table uses for another state, unless that state
// is selected too. The flag keeps its meaning, so that a script does the same on every table.
func (c *cli) warnStatusCollisions(words event.States, selected []event.State) {
	stored := map[event.State]string{event.StateNew: words.New, event.StateSending: words.Sending,
		event.StateSent: words.Sent, event.StateFailed: words.Failed, event.StateDead: words.Dead}
	for _, name := range selected {
		for _, state := range ops.FilterStates {
			if strings.EqualFold(stored[state], string(name)) && !slices.Contains(selected, state) && stored[state] != stored[name] {
				fmt.Fprintf(c.errOut, "warning: this table's %s is --status %s; --status %s does not select rows whose status column reads %[1]s\n",
					stored[state], state, name)
			}
		}
	}
}
