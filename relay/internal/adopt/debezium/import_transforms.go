package debezium

import (
	"cmp"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/postrider/postrider/relay/internal/config"
)

const connectTransforms = "org.apache.kafka.connect.transforms."

// withoutRouter is the next step for an outbox that other transforms turn into events.
const withoutRouter = "; if it reads an outbox table, map that with postrider config init --from-table TABLE"

var (
	// wholeValue matches a route.topic.regex whose only group captures the whole column.
	wholeValue = regexp.MustCompile(`^\^?\((?:\?<(\w+)>)?\.[*+]\)\$?$`)
	// replacementPart matches the parts of a Java replacement that are not plain text.
	replacementPart = regexp.MustCompile(`\\.|\$\{[^}]*\}|\$\d?`)
	// plainLiteral matches what InsertHeader keeps as a string. It parses anything else, and may respell it.
	plainLiteral = regexp.MustCompile(`^[\pL/_][^\\]*$`)
	wordLiteral  = regexp.MustCompile(`(?i)^(true|false|null)\b`)
	wholeNumber  = regexp.MustCompile(`^(0|-?[1-9]\d{0,17}|true|false)$`)
)

// findRouter returns the prefixes of the transforms that follow the event router.
func (m *importer) findRouter() (later []string, err error) {
	for _, name := range list(m.choice("transforms")) {
		switch prefix := "transforms." + name + "."; {
		case m.router != "":
			later = append(later, prefix)
		case isClass(m.settings[prefix+"type"], eventRouter):
			m.router = prefix
			m.take(prefix + "type")
		case strings.HasSuffix(m.settings[prefix+"type"], ".EventRouter"):
			m.router = prefix
			m.note(prefix+"type", differs+m.take(prefix+"type")+" is not Debezium's router, but its options are read as if it were")
		default:
			m.skipTransform(prefix, "comes before the router and is not applied")
		}
	}
	if m.router == "" {
		return nil, errors.New("has no EventRouter in its transforms" + withoutRouter)
	}
	predicate := m.take(m.router + "predicate")
	byTable := isClass(m.settings["predicates."+predicate+".type"], connectTransforms+"predicates.TopicNameMatches")
	if m.negated = m.enabled("negate"); byTable {
		m.predicate = "predicates." + predicate + "."
	}
	if predicate != "" && (!byTable || m.negated) {
		m.note(m.router+"predicate", differs+"the router is applied to every row of the table")
	}
	return later, nil
}

func (m *importer) skipTransform(prefix, reason string) {
	m.note(prefix+"type", differs+"the transform "+m.take(prefix+"type")+" "+reason)
	m.takeAll(prefix)
}

// route translates the router's own pattern, as a template if that is enough.
func (m *importer) route(s *shape) {
	const routed = "${aggregate_type}"
	pattern := m.option("route.topic.regex", "(?<routedByValue>.*)")
	key := m.router + "route.topic.replacement"
	replacement := cmp.Or(m.take(key), "outbox.event."+routedByValue)
	rename, ok := m.rename(m.router+"route.topic.regex", pattern, key, replacement)
	switch group := wholeValue.FindStringSubmatch(pattern); {
	case !ok:
		s.topic = routed
	case group != nil:
		s.topic = strings.NewReplacer("${0}", routed, "${1}", routed, "${"+group[1]+"}", routed).Replace(rename.To)
	default:
		s.topic, s.renames = routed, append(s.renames, rename)
	}
}

// rename translates a Java pattern and its replacement, or marks them.
func (m *importer) rename(patternKey, pattern, replacementKey, replacement string) (_ config.Rename, ok bool) {
	const maxPatterns, maxBytes = 32, 1024 // as in the configuration
	if m.patterns++; m.patterns > maxPatterns || len(pattern)+len(replacement) > maxBytes {
		m.note(patternKey, differs+fmt.Sprintf("the pattern is not applied; the limit is %d patterns, of %d bytes with their replacements", maxPatterns, maxBytes))
		return config.Rename{}, false
	}
	compiled, err := regexp.Compile(pattern)
	if err != nil || pattern == "" || strings.Contains(pattern, "&&") {
		m.note(patternKey, differs+"the pattern is not applied; Postrider's patterns have no lookaround, backreferences or possessive quantifiers")
		return config.Rename{}, false
	}
	ok = replacement != "" && !notTopicText.MatchString(replacementPart.ReplaceAllString(replacement, ""))
	to := replacementPart.ReplaceAllStringFunc(replacement, func(part string) string {
		switch {
		case part[0] == '\\':
			ok = ok && !notTopicText.MatchString(part[1:])
			return part[1:]
		case len(part) <= len("$1"):
			ok = ok && len(part) > 1 && int(part[1]-'0') <= compiled.NumSubexp()
			return "${" + part[1:] + "}"
		case compiled.SubexpIndex(part[2:len(part)-1]) >= 0:
			return part
		}
		return m.carry(replacementKey, part)
	})
	if !ok || compiled.NumSubexp() > 9 {
		m.note(replacementKey, differs+"is not applied, because it refers to a missing group or is no topic name")
		return config.Rename{}, false
	}
	return config.Rename{Match: pattern, To: to}, true
}

// transform applies one of the transforms that follow the router.
func (m *importer) transform(s *shape, prefix, headerFormat string) {
	class := m.settings[prefix+"type"]
	switch {
	case m.settings[prefix+"predicate"] != "":
		m.skipTransform(prefix, "has a predicate and is not applied")
	case isClass(class, connectTransforms+"RegexRouter"):
		if rename, ok := m.rename(prefix+"regex", m.choice(prefix+"regex"), prefix+"replacement", m.take(prefix+"replacement")); ok {
			s.renames = append(s.renames, rename)
		}
	case isClass(class, connectTransforms+"DropHeaders"):
		dropped := list(m.choice(prefix + "headers"))
		s.omitID = s.omitID || slices.Contains(dropped, "id")
		s.headers = slices.DeleteFunc(s.headers, func(h config.Header) bool { return slices.Contains(dropped, h.Name) })
	case isClass(class, connectTransforms+"InsertHeader"):
		m.insertHeader(s, prefix, headerFormat)
	default:
		m.skipTransform(prefix, "is not applied")
	}
	m.take(prefix + "type")
}

func (m *importer) insertHeader(s *shape, prefix, format string) {
	name, literal := m.choice(prefix+"header"), m.take(prefix+"value.literal")
	repeated := name == "id" && !s.omitID || slices.ContainsFunc(s.headers, func(h config.Header) bool { return h.Name == name })
	value := m.carry(prefix+"value.literal", literal)
	if name == "" || repeated || strings.Contains(placeholder.ReplaceAllString(literal, ""), "${") {
		m.note(prefix+"header", differs+"the header is not added, because its name is empty or taken, or its value is no plain text")
		return
	}
	sample := placeholder.ReplaceAllString(literal, "a")
	isString := plainLiteral.MatchString(sample) && !wordLiteral.MatchString(sample)
	if format == "json-with-schema" || !isString && (format != "string" || !wholeNumber.MatchString(literal)) {
		m.note(prefix+"value.literal", differs+"the value is written as text, whereas Connect gives it a type and may respell it")
	}
	s.headers = append(s.headers, config.Header{Name: name, Value: value})
}
