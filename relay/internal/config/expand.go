package config

import (
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/postrider/postrider/relay/internal/record"
	"github.com/postrider/postrider/relay/internal/text/envref"
)

var (
	envReference = envref.Pattern
	// placeholder matches what shells, Compose and Spring expand.
	placeholder = regexp.MustCompile(`\$\{([A-Za-z_][\w.]*)(?::[^}]*)?\}|^\$([A-Z_][A-Z0-9_]*)$`)
)

// expand returns a scalar's text with its variables replaced.
func (d *decoder) expand(path string, n *node) (text string, ok bool) {
	if text, ok = d.expandEnv(path, n); !ok || n.expanded {
		return text, ok
	}
	return d.fillTenant(path, n, text)
}

// expandEnv returns a scalar's text with ${env:NAME} replaced. Only the file is expanded, and only
// after parsing, so a variable's content is never read as YAML or expanded again.
func (d *decoder) expandEnv(path string, n *node) (text string, ok bool) {
	if n.expanded {
		return n.text, true
	}
	if n.origin.rank != rankFile {
		d.warnLiteral(path, n, n.text)
		return n.text, true
	}
	d.warnLiteral(path, n, envReference.ReplaceAllString(n.text, " "))
	ok = true
	text = envReference.ReplaceAllStringFunc(n.text, func(ref string) string {
		if strings.HasPrefix(ref, "$$") {
			return ref[1:]
		}
		m := envReference.FindStringSubmatch(ref)
		if value := withoutLineEnd(envref.Lookup(d.environ, m[1])); value != "" {
			if d.expanded += len(value); d.expanded > maxExpanded {
				return ""
			}
			return value
		}
		if m[2] == "" {
			ok = false
			d.add(n, path, "environment variable "+m[1]+" is unset or empty",
				"set it, or add a default: ${env:"+m[1]+":-value}; if the text is meant literally, write $"+ref)
		}
		return strings.TrimPrefix(m[2], ":-")
	})
	if d.expanded > maxExpanded && text != n.text {
		d.add(n, path, fmt.Sprintf("the file is larger than %d MiB once its variables are expanded", maxExpanded>>20), "")
		return "", false
	}
	return text, ok
}

// warnLiteral warns about a placeholder that is not expanded. It could be a real password, so it is
// neither an error nor quoted unless it is clearly a variable's name.
func (d *decoder) warnLiteral(path string, n *node, text string) {
	if d.listed {
		text = strings.ReplaceAll(text, tenantVariable, " ")
	}
	m := placeholder.FindStringSubmatch(text)
	if m == nil || slices.Contains(record.TemplateVariables, m[1]) || path == "topic" || strings.HasPrefix(path, "routes[") ||
		strings.HasPrefix(path, "record.rename_topics[") || m[1] == "topic" && strings.HasSuffix(path, ".subject") {
		return
	}
	name := m[1] + m[2]
	if envref.Lookup(d.environ, name) == "" && (m[0] != text || m[1] != strings.ToUpper(name)) {
		name = "NAME"
	}
	hint := "to read an environment variable, use ${env:" + name + "} in the configuration file"
	if d.tenant != "" && name == "NAME" {
		hint = "for the schema or database, use ${tenant}; " + hint
	}
	d.notices = append(d.notices, fmt.Sprintf("%s: %s: placeholder is used literally; %s", n.origin, path, hint))
	d.hints[path] = hint
}
