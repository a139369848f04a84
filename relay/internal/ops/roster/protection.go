package roster

import (
	"fmt"
	"path/filepath"
	"strings"

	"github.com/postrider/postrider/internal/base/diagnosis"
	"github.com/postrider/postrider/outbox"
	"github.com/postrider/postrider/relay/internal/config"
	"github.com/postrider/postrider/relay/internal/source/db/dburl"
	"github.com/postrider/postrider/relay/internal/source/db/unique"
	"github.com/postrider/postrider/relay/internal/store/tenant"
)

// checkProtection refuses an outbox whose table a discovering entry also claims, with protection that the outbox lacks.
// It goes by the patterns, so that a slow or failed discovery cannot let a field through.
func (r *Roster) checkProtection(o *Outbox) error {
	_, database := dburl.Locate(o.DatabaseURL())
	names := []string{filepath.Base(database)}
	if parts, _ := outbox.SplitTable(o.Outbox.Table); len(parts) > 1 {
		names = append(names, parts[0])
	}
	for _, e := range r.entries {
		if e.Discover == (config.Discover{}) || o.Entry == &e.OutboxEntry || len(e.Protect.Rules)+len(e.Record.Headers.Deny) == 0 {
			continue
		}
		for _, name := range names {
			if !tenant.Selects(e.Discover, name) {
				continue
			}
			other, err := e.Tenant(name)
			if err != nil || !unique.SameTable(o.claims(), (&Outbox{Loaded: other}).claims()) {
				continue
			}
			if lost := protection(other).MissingFrom(protection(o.Loaded)); len(lost) > 0 {
				return diagnosis.Conflict.New("outbox "+o.Outbox.Name,
					fmt.Sprintf("is not published, because %s lacks protection that %s gives to the same table: %s", o.Label, e.Label, strings.Join(lost, ", "))).
					Say("leave the tenant out of one entry with discover.except")
			}
		}
	}
	return nil
}

func protection(l *config.Loaded) unique.Protection {
	return unique.Protection{Rules: l.Protect.Rules, Deny: l.Record.Headers.Deny}
}
