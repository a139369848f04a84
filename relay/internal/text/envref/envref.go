// Package envref holds the syntax of ${env:NAME}, which readers and writers of configuration files must agree on.
package envref

import "regexp"

// Pattern matches a reference, escaped or not. Its groups are the variable's name and ":-default".
var Pattern = regexp.MustCompile(`\$?\$\{env:([A-Za-z_]\w*)(:-[^}]*)?\}`)

// Escape returns text that expands to s.
func Escape(s string) string { return Pattern.ReplaceAllString(s, "$$$0") }
