package tenant

import (
	"context"
	"log/slog"
	"regexp"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/postrider/postrider/relay/internal/config"
	"github.com/postrider/postrider/relay/internal/store"
)

// Arrivals is the tenants of one entry that were discovered together. A tenant's outbox.name is new whenever its own
// name is, so the binding in Kafka cannot tell a new tenant from a renamed or a copied one. Their tables can.
type Arrivals struct {
	Entry   config.OutboxEntry
	Tenants []*store.Target
	Locator func(*store.Target) store.Locator

	mu      sync.Mutex
	pending map[string]error // why a newcomer is not admitted yet, by outbox name; nil before the first attempt
	others  []string         // the tenants that had been relayed by then

	since   sync.Once
	started time.Time // see CreatedSinceStart
}

// firstAttempt limits how long the comparison holds up the tenants that need none.
const firstAttempt = 15 * time.Second

// Admit must succeed before a tenant joins its group. It gives a renamed tenant the progress of its former name, and
// binds a copy so that it is refused. The first call does so for all, because a relay may delete an original's rows.
func (a *Arrivals) Admit(ctx context.Context, tenant *store.Target, log *slog.Logger) error {
	if a.Entry.LogOnly() { // Its table knows its former name, and its relay stops.
		return store.AwaitFormerName(ctx, tenant, log)
	}
	pending, err := a.admitAll(ctx, tenant.Outbox.Name, log)
	if !pending || err != nil {
		return err
	}
	if err = a.compare(ctx, []*store.Target{tenant}, log)[tenant.Outbox.Name]; err == nil {
		a.mu.Lock()
		defer a.mu.Unlock()
		delete(a.pending, tenant.Outbox.Name)
	}
	return err
}

// admitAll makes the first attempt once, and reports whether an outbox needs another.
func (a *Arrivals) admitAll(ctx context.Context, outbox string, log *slog.Logger) (pending bool, err error) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.pending == nil {
		relayed, err := store.RelayedOutboxes(ctx, a.Tenants[0])
		if err != nil {
			return false, err
		}
		a.others = a.tenantsAmong(relayed)
		ctx, cancel := context.WithTimeout(ctx, firstAttempt)
		defer cancel()
		a.pending = a.compare(ctx, slices.DeleteFunc(slices.Clone(a.Tenants), func(cfg *store.Target) bool {
			return len(a.others) == 0 || slices.Contains(relayed, cfg.Outbox.Name)
		}), log)
	}
	return a.pending[outbox] != nil, nil
}

// compare returns an error for each of the tenants that it could not decide on.
func (a *Arrivals) compare(ctx context.Context, tenants []*store.Target, log *slog.Logger) map[string]error {
	failed := map[string]error{}
	var newcomers []*newcomer
	for _, cfg := range tenants {
		if n, err := inspectNewcomer(ctx, cfg); err != nil {
			failed[cfg.Outbox.Name] = err
		} else if len(n.unsent) > 0 {
			newcomers = append(newcomers, n)
		}
	}
	if err := a.relate(ctx, newcomers, log); err != nil {
		for _, n := range newcomers {
			failed[n.cfg.Outbox.Name] = err
		}
	}
	return failed
}

func (a *Arrivals) relate(ctx context.Context, newcomers []*newcomer, log *slog.Logger) error {
	if len(newcomers) == 0 {
		return nil
	}
	everyTenant := a.Entry
	everyTenant.Discover.Except = ""
	existing, err := Discover(ctx, everyTenant, func(string) bool { return false })
	if err != nil {
		return err
	}
	var gone, present []*store.Target
	for _, name := range a.others {
		other, err := a.Entry.Tenant(name)
		if err != nil {
			continue
		}
		// The outbox name has a tenant's name with some characters replaced, so the names are compared in that form.
		i := slices.IndexFunc(existing, func(t Tenant) bool { return t.HasTable && sameInTopic(t.Name, name) })
		if i < 0 {
			gone = append(gone, a.Tenants[0].Sibling(&other.Config))
		} else if other, err = a.Entry.Tenant(existing[i].Name); err == nil {
			present = append(present, a.Tenants[0].Sibling(&other.Config))
			if newcomers, err = refuseCopies(ctx, a.Tenants[0].Sibling(&other.Config), newcomers, log); store.Transient(err) {
				return err // Any other is a fault of that tenant, which its relay reports.
			}
		}
	}
	if err := followRenames(ctx, gone, newcomers, log); err != nil {
		return err
	}
	for _, n := range newcomers {
		if err := n.refuseIfPublished(ctx, present, a.Locator, log); err != nil {
			return err
		}
	}
	return nil
}

// tenantsAmong returns the tenant names that the entry turns into these outbox names.
func (a *Arrivals) tenantsAmong(outboxes []string) (tenants []string) {
	const placeholder = "X0TENANT0X"
	sample, err := a.Entry.Tenant(placeholder)
	if err != nil {
		return nil
	}
	names := regexp.MustCompile("^" + strings.ReplaceAll(regexp.QuoteMeta(sample.Outbox.Name), placeholder, "(.+)") + "$")
	pattern := wildcards(notInTopic.ReplaceAllString(a.Entry.Discover.Schemas+a.Entry.Discover.Databases, "_"))
	for _, outbox := range outboxes {
		if m := names.FindStringSubmatch(outbox); len(m) > 1 && pattern.MatchString(m[1]) {
			tenants = append(tenants, m[1])
		}
	}
	return tenants
}

// notInTopic matches what ${tenant} replaces, apart from wildcards.
var notInTopic = regexp.MustCompile(`^\.+|[^A-Za-z0-9._*%?-]`)

func sameInTopic(tenant, inTopic string) bool {
	return strings.NewReplacer("*", "_", "%", "_", "?", "_").Replace(notInTopic.ReplaceAllString(tenant, "_")) == inTopic
}
