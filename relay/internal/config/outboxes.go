package config

import (
	"fmt"
	"reflect"
	"slices"
	"strings"
	"time"

	"github.com/postrider/postrider/internal/base/diagnosis"
	"github.com/postrider/postrider/relay/internal/source/db/unique"
)

// MaxOutboxes is how many outboxes one configuration may list or discover.
const MaxOutboxes = 1000

// listedLanes is the default of relay.lanes under outboxes. Every lane is a partition, and six divide evenly among two or three processes.
const listedLanes = 6

const outboxesKey = "outboxes"

// processSections cannot differ between the outboxes of a process.
var processSections = []string{"http", "log", "tracing"}

// OutboxEntry is one item of the outboxes list.
type OutboxEntry struct {
	// Loaded is the shared settings with the entry's overrides. If the entry discovers its outboxes, it is only a
	// sample: use Tenant.
	*Loaded
	Discover Discover
	// Label says where the entry is, for messages.
	Label string

	shared, merged *node
	sources        *sources // a pointer, so that fmt does not print the environment
}

// Outboxes returns the entries of the outboxes list. If there are any, the rest of c is only what they share, and
// only its HTTP, Log and Tracing have been checked.
func (c *Config) Outboxes() []OutboxEntry { return c.entries }

// ShutdownTimeout returns the longest relay.shutdown_timeout of the configuration's outboxes.
func (c *Config) ShutdownTimeout() time.Duration {
	longest := c.Relay.ShutdownTimeout
	for _, e := range c.entries {
		longest = max(longest, e.Relay.ShutdownTimeout)
	}
	return longest
}

// AdoptLanes sets relay.lanes to the partition count of the existing control topic, unless it is configured. Outside
// an outboxes list, it adopts only that list's default, so that an outbox can move back to a process of its own.
// It calls partitions only if it could use the answer, and reports whether the number has changed.
func (c *Config) AdoptLanes(partitions func() int) bool {
	if c.lanesSet {
		return false
	}
	n := partitions()
	if n < 1 || n == c.Relay.Lanes || !c.listed && n != listedLanes {
		return false
	}
	c.Relay.Lanes = n
	return true
}

// fileType has a field for every top-level key: those of Config, and the outboxes list.
var fileType = func() reflect.Type {
	var sections []reflect.StructField
	config := reflect.TypeFor[Config]()
	for i := range keysOf(config) {
		sections = append(sections, reflect.StructField{Name: config.Field(i).Name, Type: config.Field(i).Type})
	}
	entry := reflect.StructOf(append(slices.Clip(sections), reflect.StructField{Name: "Discover", Type: reflect.TypeFor[Discover]()}))
	return reflect.StructOf(append(sections, reflect.StructField{Name: "Outboxes", Type: reflect.SliceOf(entry)}))
}()

// loadOutboxes builds the shared settings and every entry of the list.
func (s sources) loadOutboxes(shared, list *node, before Problems) (*Loaded, Problems) {
	l, problems := s.build(shared, variant{tenant: sampleTenant}, before)
	problems = slices.DeleteFunc(problems, func(p Problem) bool { // an entry reports the others, unless it overrides them
		section, _, _ := strings.Cut(p.Thing, ".")
		return !slices.Contains(processSections, section)
	})
	bad := ProblemAt(list.origin, outboxesKey, "", nil)
	switch {
	case list.kind == kindNull || list.kind == kindList && len(list.items) == 0:
		bad.Reason, bad.Fix = "is empty", diagnosis.Say("add an entry, or remove the key to run the top-level settings as one outbox")
	case list.kind != kindList:
		bad.Reason, bad.Fix = "must be a list, not "+list.kind.String(), diagnosis.Say("begin each entry with -, as in - outbox: {name: shop}")
	case len(list.items) > MaxOutboxes:
		bad.Reason, bad.Fix = fmt.Sprintf("has %d entries, and the limit is %d", len(list.items), MaxOutboxes), diagnosis.Say("split them over several deployments")
	}
	if bad.Reason != "" {
		return l, append(problems, bad)
	}
	var accepted unique.Set
	s.listNames = new([]string)
	l.Notices, l.Origins[outboxesKey] = nil, list.origin // the entries repeat the notices
	for i, item := range list.items {
		e, found := s.loadEntry(shared, item, before)
		path := fmt.Sprintf("%s[%d]", outboxesKey, i)
		if e.Label = path; item.origin.Line > 0 {
			e.Label = fmt.Sprintf("%s, line %d", path, item.origin.Line)
		}
		if len(found) == 0 && e.Discover == (Discover{}) {
			if c := accepted.Add(e.claims()); c != nil {
				found = append(found, ProblemAt(Origin{}, c.Key, c.Reason, diagnosis.Say(c.Fix)))
			}
		}
		if len(found) == 0 {
			*s.listNames = append(*s.listNames, e.namePattern())
			found = e.lostProtection(&l.Config)
		}
		problems = append(problems, placeInEntry(found, path, item.origin)...)
		if e.Loaded == nil {
			continue
		}
		for _, notice := range e.Notices {
			if !slices.Contains(l.Notices, notice) {
				l.Notices = append(l.Notices, notice)
			}
		}
		l.entries = append(l.entries, e)
	}
	l.Notices = append(l.Notices, sharedPrefixes(l.entries)...)
	return l, problems
}

func (s sources) loadEntry(shared, item *node, before Problems) (e OutboxEntry, problems Problems) {
	if item.kind != kindMapping {
		return e, Problems{ProblemAt(Origin{}, "", "must be a mapping of keys, not "+item.kind.String(), diagnosis.Say("use - outbox: {name: shop}"))}
	}
	e, own := OutboxEntry{shared: shared, sources: &s}, item.inEntry()
	for _, section := range append([]string{outboxesKey}, processSections...) {
		if n := own.remove(section); n != nil {
			problems = append(problems, ProblemAt(n.origin, section, "applies to the whole process", diagnosis.Say("move it to the top level")))
		}
	}
	v := variant{listed: true}
	if n := own.remove("discover"); n != nil {
		d := decoder{origins: map[string]Origin{}, environ: s.Environ, hints: map[string]string{}}
		if n.kind == kindMapping {
			d.fields("discover", n, reflect.ValueOf(&e.Discover).Elem())
		}
		if problems = append(problems, d.problems...); len(d.problems) == 0 && (e.Discover.Schemas == "") == (e.Discover.Databases == "") {
			problems = append(problems, ProblemAt(n.origin, "discover", "needs either schemas or databases", diagnosis.Say(`use discover: {schemas: "tenant_*"}`)))
		}
		v.tenant = sampleTenant
	}
	var notices []string
	e.merged = shared.overridden(own, func(old *node) {
		if old.origin.rank == rankFlag {
			notices = append(notices, old.origin.Source+": ignored for the outboxes that set this key themselves")
		}
	})
	loaded, found := s.build(e.merged, v, before)
	if loaded.Protect.Shared == sharedAdd && len(found) == 0 {
		e.addSharedProtection()
		loaded, found = s.build(e.merged, v, before)
	}
	e.Loaded, loaded.Notices = loaded, append(loaded.Notices, notices...)
	if problems = append(problems, found...); len(problems) == 0 && v.tenant != "" {
		problems = e.checkDiscovery()
	}
	if len(problems) == 0 && !e.Origin("outbox.name").given() { // more likely a stray dash than a wish for the default
		problems = Problems{ProblemAt(Origin{}, "outbox.name", "is required in a list", diagnosis.Say("name the outbox, or remove the - if these keys belong to the entry above"))}
	}
	return e, problems
}

func (e OutboxEntry) claims() unique.Outbox {
	return unique.Outbox{Label: e.Label, Name: e.Outbox.Name, URL: e.DatabaseURL(), Table: e.Outbox.Table,
		Archives: e.Retention.Mode == "archive", ArchiveDir: e.Retention.ArchiveDir}
}

// placeInEntry gives the entry's path to its own problems. Those of shared settings stay equal, so they are shown once.
func placeInEntry(problems Problems, path string, where Origin) Problems {
	for i, p := range problems {
		if p.Where == (Origin{}) {
			problems[i].Where = where
		} else if !p.Where.entry {
			continue
		}
		problems[i].Thing = strings.TrimSuffix(join(path, p.Thing), ".")
	}
	return problems
}

// shown returns the keys that the entry sets.
func (e OutboxEntry) shown(view func(*Loaded) pairs) pairs {
	out := e.sources.written(e.merged, view, func(o Origin) bool { return o.entry })
	if key, pattern := e.Discover.setting(); pattern != "" {
		discover := pairs{{key, pattern}}
		if e.Discover.Except != "" {
			discover = append(discover, pair{"except", e.Discover.Except})
		}
		out = append(pairs{{"discover", discover}}, out...)
	}
	return out
}

// written returns the values whose origin is wanted, with ${tenant} left in. Defaults can differ between entries.
func (s sources) written(root *node, view func(*Loaded) pairs, wanted func(Origin) bool) pairs {
	l, _ := s.decode(root, variant{tenant: tenantVariable, listed: true}) // Load has reported the problems
	var filter func(p pairs, path string) pairs
	filter = func(p pairs, path string) (out pairs) {
		for _, f := range p {
			at := join(path, f.key)
			if below, ok := f.value.(pairs); ok {
				if below = filter(below, at); len(below) > 0 {
					out = append(out, pair{f.key, below})
				}
			} else if wanted(l.Origin(at)) {
				out = append(out, f)
			}
		}
		return out
	}
	return filter(view(l), "")
}
