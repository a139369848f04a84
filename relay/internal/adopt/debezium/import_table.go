package debezium

import (
	"errors"
	"regexp/syntax"
	"slices"
	"strings"
	"unicode"
)

const (
	tableKey = "table.include.list"
	caseNote = "Debezium ignores case; check that the database spells the name this way"
	// maxTables bounds the names that the patterns of a connector are expanded to.
	maxTables = 1000

	// anyText and anyChar are the wildcards in what spell returns. No name contains them.
	anyText, anyChar = "\x00", "\x01"
	wildcards        = anyText + anyChar
)

type chosenTable struct {
	qualified string
	suffix    string // for outbox.name, if the connector has other tables
	discover  string // the pattern of schemas or databases, if qualified begins with anyTenant
}

func nameSuffix(qualified string) string { return "-" + notTopicText.ReplaceAllString(qualified, "_") }

// table picks the table for a file with one outbox, and reports the others.
func (m *importer) table() (chosenTable, error) {
	filtered, leftOut, _ := m.fork().captured()
	patterns := m.take(tableKey, "table.whitelist")
	if placeholder.MatchString(patterns) && m.Table == "" && !strings.ContainsAny(patterns, ",|") {
		return chosenTable{qualified: m.carry(tableKey, strings.NewReplacer(`\.`, ".", "[.]", ".").Replace(patterns))}, nil
	}
	names, complete := m.tableNames(m.known(tableKey, patterns))
	if len(names) == 0 && m.Table == "" { // The filter on schemas or databases may leave one table of a wildcard.
		names, complete = filtered, len(leftOut) == 0
	}
	chosen := chosenTable{qualified: m.Table}
	i := slices.IndexFunc(names, func(name string) bool { return strings.EqualFold(name, m.Table) })
	switch {
	case m.Table != "" && i < 0 && complete:
		return chosen, errors.New("does not capture the table in --connector-table; write it with its schema, as in " + tableKey)
	case m.Table != "":
	case len(names) == 0:
		chosen.qualified = "outboxevent"
		m.note(tableKey, differs+"names no table, and no discover pattern matches the same ones, so outboxevent was assumed; import once for each outbox table, with --connector-table SCHEMA.TABLE")
		return chosen, nil
	default:
		i = max(0, slices.IndexFunc(names, func(name string) bool {
			return strings.Contains(strings.ToLower(name[strings.Index(name, "."):]), "outbox")
		}))
		if chosen.qualified = names[i]; chosen.qualified != strings.ToLower(chosen.qualified) {
			m.note(tableKey, caseNote)
		}
	}
	if i >= 0 {
		names = slices.Delete(names, i, i+1)
	}
	if !complete {
		names = append(names, "any other table that matches")
	}
	if len(names) > 0 {
		chosen.suffix = nameSuffix(chosen.qualified)
		m.note(tableKey, differs+"not relayed by this file: "+strings.Join(names, ", ")+"; import once for each outbox table, with --connector-table")
	}
	return chosen, nil
}

// tableNames lists the tables that the patterns spell out. complete is false if they can match others too.
func (m *importer) tableNames(patterns string) (names []string, complete bool) {
	complete = patterns != ""
	for _, pattern := range list(patterns) {
		var found []string
		if len(names) < maxTables {
			found = expand(pattern)
		}
		if slices.ContainsFunc(found, hasWildcard) {
			found = nil
		}
		found = slices.DeleteFunc(found, func(name string) bool { return strings.Count(name, ".") != 1 })
		complete = complete && len(found) > 0
		for _, name := range found {
			if name != m.settings["signal.data.collection"] && !slices.Contains(names, name) {
				names = append(names, name)
			}
		}
	}
	return names, complete
}

func hasWildcard(text string) bool { return strings.ContainsAny(text, wildcards) }

func expand(pattern string) []string {
	parsed, err := syntax.Parse(pattern, syntax.Perl)
	if err != nil {
		return nil
	}
	return spell(parsed)
}

// spell returns every text that a pattern matches, with wildcards for .* and .+, or nil if there are too many.
// It takes "." for a dot, as people mean it.
func spell(re *syntax.Regexp) (texts []string) {
	switch re.Op {
	case syntax.OpLiteral:
		if re.Flags&syntax.FoldCase != 0 {
			return []string{strings.ToLower(string(re.Rune))}
		}
		return []string{string(re.Rune)}
	case syntax.OpAnyCharNotNL:
		return []string{"."}
	case syntax.OpStar, syntax.OpPlus:
		if sub := re.Sub[0]; sub.Op != syntax.OpAnyCharNotNL && !slices.Equal(sub.Rune, []rune{0, '.' - 1, '.' + 1, unicode.MaxRune}) { // [^.]
			return nil
		}
		if re.Op == syntax.OpPlus {
			return []string{anyChar + anyText}
		}
		return []string{anyText}
	case syntax.OpEmptyMatch, syntax.OpBeginText, syntax.OpEndText:
		return []string{""}
	case syntax.OpCapture:
		return spell(re.Sub[0])
	case syntax.OpCharClass:
		for i := 0; i < len(re.Rune); i += 2 {
			for r := re.Rune[i]; r <= re.Rune[i+1]; r++ {
				if texts = append(texts, string(r)); len(texts) > 10 || !unicode.IsPrint(r) {
					return nil
				}
			}
		}
	case syntax.OpQuest, syntax.OpAlternate:
		if re.Op == syntax.OpQuest {
			texts = []string{""}
		}
		for _, sub := range re.Sub {
			more := spell(sub)
			if texts = append(texts, more...); more == nil || len(texts) > maxTables {
				return nil
			}
		}
	case syntax.OpConcat:
		return spellSequence(re.Sub)
	default:
	}
	return texts
}

func spellSequence(parts []*syntax.Regexp) []string {
	const maxName = 256
	texts := []string{""}
	for _, part := range parts {
		ends, longer := spell(part), []string(nil)
		for _, start := range texts {
			for _, end := range ends {
				if longer = append(longer, start+end); len(longer) > maxTables || len(start+end) > maxName {
					return nil
				}
			}
		}
		texts = longer
	}
	return texts
}
