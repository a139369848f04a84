package debezium

import (
	"cmp"
	"fmt"
	"hash/crc32"
	"maps"
	"regexp"
	"slices"
	"strings"
)

// anyTenant becomes ${tenant} at the end. Until then, that would be mistaken for one of the connector's placeholders.
const anyTenant = "PostriderAnyTenant"

var (
	toDiscover = strings.NewReplacer(anyText, "*", anyChar, "?")
	toRegexp   = strings.NewReplacer(anyText, ".*", anyChar, `[^\x00]`)
	// unqualified matches what spell returns for .*outbox, where the wildcard stands for the schema and its dot.
	unqualified = regexp.MustCompile(`^([^.]*` + anyText + `)(\pL[\pL\pN_]*)$`)
)

// outboxes returns the entries of an outboxes list, or nil if a file with one outbox will do.
func (m *importer) outboxes() (tables []chosenTable) {
	if m.Table != "" {
		return nil
	}
	names, leftOut, narrowed := m.fork().captured()
	for _, reading := range narrowed {
		m.note(tableKey, reading+"; if a table has a longer name with that ending, import it with --connector-table")
	}
	if len(names) < 2 && !slices.ContainsFunc(names, hasWildcard) {
		return nil
	}
	m.take(tableKey, "table.whitelist")
	if len(leftOut) > 0 {
		m.note(tableKey, differs+"not relayed by this file: "+strings.Join(leftOut, ", ")+"; add an entry for each outbox table among them")
	}
	if all := strings.Join(names, ""); all != strings.ToLower(all) {
		m.note(tableKey, caseNote)
	}
	taken := map[string]bool{}
	for _, name := range names {
		t := chosenTable{qualified: name}
		if schema, table, _ := strings.Cut(name, "."); hasWildcard(schema) {
			t.qualified, t.discover = anyTenant+"."+table, toDiscover.Replace(schema)
		}
		t.suffix = nameSuffix(t.qualified)
		inKafka := t.discover + strings.ReplaceAll(t.suffix, ".", "_")
		if taken[inKafka] {
			t.suffix += fmt.Sprintf("-%08x", crc32.ChecksumIEEE([]byte(name)))
			m.note(tableKey, "outbox.name for "+toDiscover.Replace(name)+" ends with a hash, because Kafka would confuse it with another")
		}
		taken[inKafka], tables = true, append(tables, t)
	}
	m.noteOutboxes(slices.ContainsFunc(names, hasWildcard))
	return tables
}

// fork returns an importer that consumes its own copy of the settings.
func (m *importer) fork() *importer {
	f := *m
	f.settings, f.lines, f.notes = maps.Clone(m.settings), nil, nil
	return &f
}

// captured lists the connector's outbox tables, whose schemas may have wildcards, and what it leaves out. A pattern is
// never widened, since that would publish tables that the connector does not. narrowed says where one was narrowed.
func (m *importer) captured() (names, leftOut, narrowed []string) {
	for _, pattern := range list(m.known(tableKey, m.take(tableKey, "table.whitelist"))) {
		var found []string
		if len(names) < maxTables {
			found = expand(pattern)
		}
		complete := len(found) > 0
		for _, name := range found {
			if parts := unqualified.FindStringSubmatch(name); parts != nil {
				// A wrong guess stops an outbox in a listed schema, whereas discovery would silently find nothing.
				if listed, _ := m.schemas(parts[1]); len(listed) > 0 && !slices.ContainsFunc(listed, hasWildcard) {
					name, narrowed = parts[1]+"."+parts[2], append(narrowed, pattern+" was read as the table "+parts[2])
				}
			}
			schema, table, _ := strings.Cut(name, ".")
			schemas, exact := m.schemas(schema)
			if strings.Count(name, ".") != 1 || hasWildcard(table) || !exact {
				complete = false
				continue
			}
			for _, schema := range schemas {
				switch name := schema + "." + table; {
				case name == m.settings["signal.data.collection"]:
				case !m.isOutbox(name):
					leftOut = append(leftOut, toDiscover.Replace(name))
				case !slices.ContainsFunc(names, func(other string) bool { return covers(other, name) }):
					names = append(slices.DeleteFunc(names, func(other string) bool { return covers(name, other) }), name)
				}
			}
		}
		if !complete {
			leftOut = append(leftOut, "any other table that matches "+pattern)
		}
	}
	return names, leftOut, narrowed
}

// schemas applies the connector's filters on schemas, or MySQL databases, to a name that may have wildcards.
func (m *importer) schemas(name string) (names []string, exact bool) {
	kind := "database"
	if m.scheme == "postgres" {
		kind = "schema"
	}
	include := cmp.Or(m.settings[kind+".include.list"], m.settings[kind+".whitelist"])
	exclude := cmp.Or(m.settings[kind+".exclude.list"], m.settings[kind+".blacklist"])
	if !hasWildcard(name) {
		included, known := matchesAny(list(include), "(?i)", name)
		if excluded, _ := matchesAny(list(exclude), "(?i)", name); excluded || include != "" && known && !included {
			return nil, true
		}
		return []string{name}, true
	}
	if exclude != "" || placeholder.MatchString(include) || strings.ContainsAny(name+include, "%") || strings.ContainsAny(name, "*?") {
		return nil, false
	}
	for _, pattern := range list(cmp.Or(include, ".*")) {
		allowed := expand(pattern)
		for _, a := range allowed {
			switch {
			case covers(a, name):
				return []string{name}, true
			case covers(name, a):
				names = append(names, a)
			case hasWildcard(a):
				return nil, false
			}
		}
		if allowed == nil {
			return nil, false
		}
	}
	return names, len(names) > 0
}

// isOutbox is false for a table that the router's predicate passes over, or that only takes heartbeats.
func (m *importer) isOutbox(name string) bool {
	table := strings.ToLower(name[strings.Index(name, ".")+1:])
	heartbeat := notVariableText.Split(strings.ToLower(m.settings["heartbeat.action.query"]), -1)
	if slices.Contains(heartbeat, table) && !strings.Contains(table, "outbox") {
		return false
	}
	matches, known := m.matchesPredicate(name)
	return !known || matches != m.negated
}

// matchesPredicate tries the router's predicate on a table's topic. A wildcard matches only .* and the like.
func (m *importer) matchesPredicate(name string) (matches, known bool) {
	strategy := m.settings["topic.naming.strategy"]
	if m.predicate == "" || placeholder.MatchString(m.topicPrefix) || cmp.Or(m.settings["topic.delimiter"], ".") != "." ||
		strategy != "" && !strings.HasPrefix(strategy, "io.debezium.schema.") {
		return false, false
	}
	return matchesAny([]string{m.settings[m.predicate+"pattern"]}, "", m.topicPrefix+"."+name)
}

// matchesAny matches the whole text, as Java does. known is false if a pattern cannot be evaluated.
func matchesAny(patterns []string, flags, text string) (matches, known bool) {
	known = true
	for _, pattern := range patterns {
		re, err := regexp.Compile(flags + "^(?:" + pattern + ")$")
		if err != nil || placeholder.MatchString(pattern) {
			known = false
		} else if re.MatchString(text) {
			return true, true
		}
	}
	return false, known
}

// covers reports whether wide matches every name that narrow does.
func covers(wide, narrow string) bool {
	if wide == narrow || !hasWildcard(wide) {
		return wide == narrow
	}
	matches, _ := matchesAny([]string{toRegexp.Replace(regexp.QuoteMeta(wide))}, "", narrow)
	return matches
}

func (m *importer) noteOutboxes(discovers bool) {
	const key = "outboxes"
	if _, known := m.matchesPredicate(""); m.predicate != "" && !known {
		m.note(m.predicate+"pattern", differs+"cannot be evaluated; remove the entries for tables that the router does not apply to")
	}
	m.note(key, "run postrider source reset and postrider compare for each one, with --outbox NAME; postrider schema status lists the names")
	if m.scheme == "postgres" {
		m.note(key, "each needs its own replication slot and decodes the whole log; check max_replication_slots and max_wal_senders")
	} else {
		m.note(key, "each has its own replication connection and reads the whole binary log")
	}
	if discovers {
		m.note("discover", "matches case and the table's whole name, which the connector's pattern may not; check that no table is missing")
		m.note("discover", "after source reset for every tenant, set relay.snapshot: initial, or a new tenant's events are skipped until its outbox starts")
	}
}

// writeOutboxes translates the connector once for each table, and moves the lines that differ into the entries.
// A table decides only values, so the translations have the same keys on the same lines.
func (m *importer) writeOutboxes(tables []chosenTable, later []string) {
	files, noted := make([][]string, len(tables)), map[string]bool{}
	for i, table := range tables {
		f := m.fork()
		f.write(table, later)
		files[i] = f.lines
		for _, note := range f.notes {
			if !noted[note] {
				noted[note], m.notes = true, append(m.notes, note)
			}
		}
	}
	var own []int
	for n, line := range files[0] {
		if strings.HasPrefix(line, "  table:") || strings.Contains(line, anyTenant) || slices.ContainsFunc(files, func(f []string) bool { return f[n] != line }) {
			own = append(append(own, n), sections(files[0], n)...)
		} else {
			m.lines = append(m.lines, line)
		}
	}
	slices.Sort(own)
	own = slices.Compact(own)
	m.line("outboxes:")
	for i, table := range tables {
		var entry []string
		if table.discover != "" {
			kind := map[bool]string{true: "schemas", false: "databases"}[m.scheme == "postgres"]
			entry = append(entry, fmt.Sprintf("discover: {%s: %q}", kind, table.discover))
		}
		for _, n := range own {
			entry = append(entry, strings.ReplaceAll(files[i][n], anyTenant, "${tenant}"))
		}
		m.line("  - %s", strings.Join(entry, "\n    "))
	}
}

// sections returns the lines of the keys that line n is nested in.
func sections(lines []string, n int) (found []int) {
	indent := func(i int) int { return len(lines[i]) - len(strings.TrimLeft(lines[i], " ")) }
	for i := n - 1; indent(n) > 0; i-- {
		if indent(i) < indent(n) {
			found, n = append(found, i), i
		}
	}
	return found
}
