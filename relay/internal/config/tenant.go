package config

import (
	"regexp"
	"strings"

	"github.com/postrider/postrider/internal/base/diagnosis"
	"github.com/postrider/postrider/outbox"
	"github.com/postrider/postrider/relay/internal/source/db/dburl"
	"github.com/postrider/postrider/relay/internal/text/secret"
)

// Discover makes an outbox of every schema, or every database, whose name matches a pattern with * and ?.
type Discover struct {
	Schemas   string
	Databases string
	Except    string // patterns of names to leave out, separated by commas
}

func (d Discover) setting() (key, pattern string) {
	if d.Schemas != "" {
		return "schemas", d.Schemas
	}
	return "databases", d.Databases
}

const (
	tenantVariable = "${tenant}"
	// sampleTenant stands for any tenant while an entry is checked.
	sampleTenant = "tenant"
)

// Tenant returns the outbox that a discovering entry gives to a schema or database. Its error is Problems.
func (e OutboxEntry) Tenant(name string) (*Loaded, error) {
	l, problems := e.sources.build(e.merged, variant{tenant: name, listed: true}, nil)
	if len(problems) > 0 {
		return nil, problems.sorted()
	}
	if url := l.DatabaseURL(); e.Discover.Schemas != "" && strings.HasPrefix(url, "postgres") {
		l.Outbox.Table = outbox.Postgres.QuoteIdent(name) + "." + l.Outbox.Table
		return l, nil
	}
	// The same settings as in a process of its own, which its identity and its other tables depend on.
	normalized, _, _ := dburl.Normalize(l.Database.URL.Reveal()) // checked by build
	l.Database.URL.hidden = secret.New(dburl.WithDatabase(normalized, name))
	return l, nil
}

// checkDiscovery checks that the entry gives each tenant an outbox of its own.
func (e OutboxEntry) checkDiscovery() Problems {
	c := &checker{Loaded: e.Loaded}
	other, _ := e.sources.decode(e.merged, variant{tenant: "other", listed: true})
	if other.Outbox.Name == e.Outbox.Name {
		c.bad("outbox.name", "is the same for every tenant", diagnosis.Say(`use a name such as "shop-${tenant}"`))
	}
	if e.Retention.Mode == "archive" && other.Retention.ArchiveDir == e.Retention.ArchiveDir {
		c.bad("retention.archive_dir", "is the same for every tenant, so a restore would mix their events", diagnosis.Say("add /${tenant}"))
	}
	c.tenantPrefix(&other.Config)
	url := e.DatabaseURL()
	if parts, _ := outbox.SplitTable(e.Outbox.Table); len(parts) > 1 && (e.Discover.Schemas != "" || !strings.HasPrefix(url, "postgres")) {
		c.bad("outbox.table", "names a schema, which discovery chooses", diagnosis.Say("give only the table's name"))
	}
	if e.Discover.Schemas != "" && dburl.SQLiteFile(url) != "" {
		c.bad("discover.schemas", "SQLite has no schemas", diagnosis.Say(`use databases: "tenant_*.db" for the files beside that of database.url`))
	}
	return c.problems
}

// notInTopic also matches leading dots, which would be special in a path.
var notInTopic = regexp.MustCompile(`^\.+|[^A-Za-z0-9._-]`)

// fillTenant replaces ${tenant} in the value of a key.
func (d *decoder) fillTenant(path string, n *node, text string) (string, bool) {
	switch {
	case !strings.Contains(text, tenantVariable), d.tenant == tenantVariable, d.tenant == "" && !d.listed:
		return text, true
	case d.tenant == "":
		d.add(n, path, "${tenant} is set only in an entry that discovers its outboxes", "add discover to the entry, or give it a value without ${tenant}")
		return "", false
	case path == "outbox.table" && strings.HasPrefix(text, tenantVariable+"."):
		return d.fillTenant(path, n, strings.TrimPrefix(text, tenantVariable+"."))
	case path == "outbox.table", path == "database.url":
		d.add(n, path, "cannot contain ${tenant}", "remove it: discovery chooses the schema or database, and database.url is where it looks")
		return "", false
	case strings.HasPrefix(path, "record.headers.add[") && strings.HasSuffix(path, ".value"): // a template
		return strings.ReplaceAll(text, tenantVariable, strings.ReplaceAll(d.tenant, "${", "_{")), true
	}
	return strings.ReplaceAll(text, tenantVariable, notInTopic.ReplaceAllString(d.tenant, "_")), true
}
