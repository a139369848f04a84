package config

import (
	"path"
	"regexp"
	"slices"
	"strings"
)

// ListedWith reports whether an outbox of that name is, or could be discovered, in the same outboxes list as this one.
func (c *Config) ListedWith(name string) bool {
	return c.listNames != nil && slices.ContainsFunc(*c.listNames, func(pattern string) bool {
		matches, _ := path.Match(pattern, name) // Its only special characters are * and ?.
		return matches
	})
}

var notInNamePattern = regexp.MustCompile(`[^A-Za-z0-9._*?-]`)

// namePattern puts the pattern of discovery in the place of ${tenant}.
func (e OutboxEntry) namePattern() string {
	if e.Discover == (Discover{}) {
		return e.Outbox.Name
	}
	unfilled, _ := e.sources.decode(e.merged, variant{tenant: tenantVariable, listed: true})
	_, tenants := e.Discover.setting()
	return strings.ReplaceAll(unfilled.Outbox.Name, tenantVariable, notInNamePattern.ReplaceAllString(tenants, "_"))
}
