// Package roster turns the outboxes list of a configuration into the outboxes that exist now.
package roster

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/postrider/postrider/internal/base/diagnosis"
	"github.com/postrider/postrider/relay/internal/config"
	"github.com/postrider/postrider/relay/internal/source/db/unique"
	"github.com/postrider/postrider/relay/internal/store/tenant"
)

// discoveryTimeout is above the time that connecting may take, whose error says more.
const discoveryTimeout = 15 * time.Second

// ErrNoMatch is reported for a pattern that matches nothing, since a typo or a lost privilege would otherwise be silent.
var ErrNoMatch = diagnosis.NotFound.New("pattern", "matches no schema or database").
	Say("create the first tenant\nor check the pattern, which is case-sensitive, and this user's privileges")

// Outbox is a listed or discovered outbox.
type Outbox struct {
	*config.Loaded
	Label string // says where it is configured
	// NoTable is set for a tenant whose schema or database does not have the table yet.
	NoTable bool
	// Vanished is set for a tenant of a pattern that no longer matches anything. That may be a lost privilege or the
	// wrong server, so it is no reason to stop an outbox that works.
	Vanished bool
	// Rivals are the errors of the tenants that were refused in favor of this outbox.
	Rivals []error
	// Entry is the one that has discovered the tenant, and nil for a listed outbox.
	Entry *config.OutboxEntry

	tenant string
	found  int   // orders the tenants of an entry
	err    error // of its settings
}

// Roster is not safe for concurrent use.
type Roster struct {
	// Works, if set, reports whether a running outbox can read its table. Discovery then need not connect to its
	// database. It is called from several goroutines.
	Works func(name string) bool

	entries []*entry
}

type entry struct {
	config.OutboxEntry
	tenants map[string]*Outbox
	found   int
	err     error // of the latest discovery
	listed  bool  // a discovery has been complete
}

// New returns the roster of a configuration with outboxes. It has no tenants until Discover is called.
func New(cfg *config.Config) *Roster {
	r := new(Roster)
	for _, e := range cfg.Outboxes() {
		r.entries = append(r.entries, &entry{OutboxEntry: e})
	}
	return r
}

// Discover looks for tenants. An entry whose discovery fails keeps those that it had.
func (r *Roster) Discover(ctx context.Context) {
	var all errgroup.Group
	all.SetLimit(16)
	for _, e := range r.entries {
		if e.Discover != (config.Discover{}) {
			all.Go(func() error { e.discover(ctx, r.Works); return nil })
		}
	}
	_ = all.Wait()
}

func (e *entry) discover(ctx context.Context, works func(string) bool) {
	ctx, cancel := context.WithTimeout(ctx, discoveryTimeout)
	defer cancel()
	found, err := tenant.Discover(ctx, e.OutboxEntry, func(name string) bool {
		o := e.tenants[name]
		return works != nil && o != nil && !o.NoTable && (o.err != nil || works(o.Outbox.Name))
	})
	if e.err = cmp.Or(err, ctx.Err()); err != nil {
		return
	}
	if e.err == nil && len(found) == 0 {
		e.err = ErrNoMatch
	}
	now := map[string]*Outbox{}
	if ctx.Err() != nil { // the list is incomplete
		maps.Copy(now, e.tenants)
	} else if !slices.ContainsFunc(found, func(t tenant.Tenant) bool { return t.HasTable }) {
		for name, o := range e.tenants {
			if !o.NoTable {
				now[name], o.Vanished = o, true
			}
		}
	}
	for _, t := range found {
		o := e.tenants[t.Name]
		gainsTable := t.HasTable && (o == nil || o.NoTable)
		if o == nil {
			e.found++
			o = &Outbox{Label: fmt.Sprintf("tenant %q of %s", t.Name, e.Label), Entry: &e.OutboxEntry, tenant: t.Name, found: e.found}
			o.Loaded, o.err = e.Tenant(t.Name)
		}
		// never is meant for rows that another tool has published. A later tenant's were written before discovery saw it.
		if gainsTable && e.listed && o.err == nil && o.Relay.Snapshot == config.SnapshotNever {
			o.Relay.Snapshot = config.SnapshotInitial
		}
		if t.HasTable || now[t.Name] == nil {
			now[t.Name], o.NoTable, o.Vanished = o, !t.HasTable, false
		}
	}
	e.tenants, e.listed = now, e.listed || ctx.Err() == nil
}

// Forget drops a vanished tenant until it is discovered again.
func (r *Roster) Forget(o Outbox) {
	for _, e := range r.entries {
		if known := e.tenants[o.tenant]; known != nil && known.Loaded == o.Loaded {
			delete(e.tenants, o.tenant)
		}
	}
}

// List returns the outboxes, and an error for each failed discovery and each refused tenant. In a conflict a listed
// outbox wins, then the earlier entry, then the tenant that was found first, so all processes choose alike.
// Tenants without the table are left out unless withEmpty is set.
func (r *Roster) List(withEmpty bool) (outboxes []Outbox, problems []error) {
	var listed, tenants, empty []*Outbox
	for _, e := range r.entries {
		if e.Discover == (config.Discover{}) {
			listed = append(listed, &Outbox{Loaded: e.Loaded, Label: e.Label})
		}
		if e.err != nil {
			problems = append(problems, fmt.Errorf("discovery of %q (%s): %w", e.Discover.Schemas+e.Discover.Databases, e.Label, e.err))
		}
		for _, o := range slices.SortedFunc(maps.Values(e.tenants), func(a, b *Outbox) int { return a.found - b.found }) {
			if !o.NoTable {
				tenants = append(tenants, o)
			} else if withEmpty {
				empty = append(empty, o)
			}
		}
	}
	var accepted unique.Set
	beyond := 0
	for _, o := range slices.Concat(listed, tenants, empty) {
		if o.err != nil {
			problems = append(problems, fmt.Errorf("%s: %w", o.Label, o.err))
		} else if len(outboxes) == config.MaxOutboxes {
			beyond++
		} else if c := accepted.Add(o.claims()); c != nil {
			err := diagnosis.Conflict.New(c.Key, c.Reason+"; the second is refused").
				Say("leave the second out with discover.except, and list it with settings of its own if you need both")
			winner := &outboxes[slices.IndexFunc(outboxes, func(o Outbox) bool { return o.Outbox.Name == c.Winner })]
			problems, winner.Rivals = append(problems, err), append(winner.Rivals, err)
		} else {
			outboxes = append(outboxes, *o)
		}
	}
	if beyond > 0 {
		problems = append(problems, diagnosis.Usage.New("outboxes",
			fmt.Sprintf("%d tenants are left out, because the limit is %d outboxes", beyond, config.MaxOutboxes)).
			Say("split the pattern over several deployments"))
	}
	outboxes = slices.DeleteFunc(outboxes, func(o Outbox) bool {
		err := r.checkProtection(&o)
		if err != nil {
			problems = append(problems, err)
		}
		return err != nil
	})
	return outboxes, problems
}

func (o *Outbox) claims() unique.Outbox {
	return unique.Outbox{Label: o.Label, Name: o.Outbox.Name, URL: o.DatabaseURL(), Table: o.Outbox.Table,
		Archives: o.Retention.Mode == "archive", ArchiveDir: o.Retention.ArchiveDir}
}

// Settings returns a configuration for each entry, or the only one of a file without outboxes. It is for checks that
// connect to nothing.
func Settings(l *config.Loaded) (all []*config.Loaded) {
	for _, e := range l.Outboxes() {
		all = append(all, e.Loaded)
	}
	if all == nil {
		return []*config.Loaded{l}
	}
	return all
}

// Require is config.Options.Require for one outbox. how says where else than in the file a KEY can be set.
func Require(l *config.Loaded, how string, keys ...string) error {
	var problems config.Problems
	for _, key := range keys {
		if key == "database.url" && l.Database.URL.Empty() || key == "kafka.bootstrap.servers" && l.Kafka["bootstrap.servers"].Empty() {
			problems = append(problems, config.ProblemAt(config.Origin{}, key, "is not set", diagnosis.Say("set it "+strings.ReplaceAll(how, "KEY", key)+" or in the configuration file")))
		}
	}
	if len(problems) > 0 {
		return problems
	}
	return nil
}
