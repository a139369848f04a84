package run

import (
	"time"

	"github.com/postrider/postrider/relay/internal/observe/hooks"
	"github.com/postrider/postrider/relay/internal/store"
)

// counterInterval is how often an idle relay reads the counter of a table whose row numbers are the event ids.
const counterInterval = 5 * time.Second

// guardNumbers stops the relay if such numbers start again. It returns what must hear of each published event. A developer may
// empty the database at any time, so postrider dev is exempt.
func (a *app) guardNumbers(table *openTable, parts *assembly) []hooks.Observer {
	guard := store.GuardNumbers(a.cfg, table.Outbox, parts.site, a.log)
	if guard == nil || a.o.Dev != nil {
		return nil
	}
	parts.options.CheckRead = guard.Check
	parts.guards = append(parts.guards, guard.Watch(a.cfg.Shared.Interval(counterInterval)))
	return []hooks.Observer{guard}
}
