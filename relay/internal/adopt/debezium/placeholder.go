package debezium

import (
	"cmp"
	"regexp"
	"strings"

	"github.com/postrider/postrider/relay/internal/text/envref"
)

var (
	// placeholder matches what Connect's configuration providers or a deployment script would replace.
	placeholder = regexp.MustCompile(`\$\{[^}]*\}`)
	// fromEnvironment matches ${env:NAME}, and ${NAME} or ${NAME:-default} for envsubst and Compose.
	fromEnvironment = regexp.MustCompile(`^\$\{(?:env:([A-Za-z_]\w*)|([A-Z_][A-Z0-9_]*)(?::-[^}]*)?)\}$`)
	notVariableText = regexp.MustCompile(`\W+`)
)

// variable returns the environment variable that text stands for as a whole, or "".
func variable(text string) string {
	if match := fromEnvironment.FindStringSubmatch(text); match != nil {
		return match[1] + match[2]
	}
	return ""
}

// carry turns the placeholders of a value into references to environment variables.
func (m *importer) carry(key, value string) string {
	asked := 0
	return placeholder.ReplaceAllStringFunc(value, func(text string) string {
		if name := variable(text); name != "" {
			return "${env:" + name + "}"
		}
		name := strings.ToUpper(notVariableText.ReplaceAllString(key, "_")) + strings.Repeat("_NEXT", min(asked, 8))
		asked++
		return m.ask(key, "the value is not in this file", name)
	})
}

// ask stands in for an unknown value with a variable, so that the file does not load until the user supplies it.
func (m *importer) ask(key, reason, variable string) string {
	m.note(key, reason+"; replace ${env:"+variable+"} in the file, or set that variable")
	return "${env:" + variable + "}"
}

// required returns a part of the database's address, which may be a placeholder.
func (m *importer) required(key, fallback string, escape func(string) string) string {
	value := cmp.Or(m.take(key), fallback, "${unknown}")
	if placeholder.MatchString(value) {
		return m.carry(key, value)
	}
	return escape(value)
}

// choice consumes a setting that decides what else is written, so that its placeholders cannot be carried over.
func (m *importer) choice(key string) string { return m.known(key, m.take(key)) }

// known fills placeholders from the environment. If one is not set there, it marks the setting and returns "".
func (m *importer) known(key, value string) string {
	remedy := ""
	value = placeholder.ReplaceAllStringFunc(value, func(text string) (filled string) {
		if name := variable(text); name == "" {
			remedy = "write its value"
		} else if filled = envref.Lookup(m.Environ, name); filled == "" {
			remedy = "set " + name
		}
		return filled
	})
	if remedy == "" {
		return value
	}
	m.note(key, differs+"is a placeholder, so its default was assumed; "+remedy+" and import again")
	return ""
}
