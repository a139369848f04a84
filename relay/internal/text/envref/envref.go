// Package envref holds the syntax of ${env:NAME}, which readers and writers of configuration files must agree on.
package envref

import (
	"regexp"
	"slices"
	"strings"
)

// Pattern matches a reference, escaped or not. Its groups are the variable's name and ":-default".
var Pattern = regexp.MustCompile(`\$?\$\{env:([A-Za-z_]\w*)(:-[^}]*)?\}`)

// Escape returns text that expands to s.
func Escape(s string) string { return Pattern.ReplaceAllString(s, "$$$0") }

// Lookup returns the value of a variable in a list of NAME=value entries. The last entry wins.
func Lookup(environ []string, name string) string {
	for _, entry := range slices.Backward(environ) {
		if value, ok := strings.CutPrefix(entry, name+"="); ok {
			return value
		}
	}
	return ""
}
