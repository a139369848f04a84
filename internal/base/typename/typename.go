// Package typename matches configured event and aggregate types with those of binary columns.
package typename

import (
	"encoding/hex"
	"regexp"
	"strings"
)

var uuid = regexp.MustCompile(`[[:xdigit:]]{8}(-[[:xdigit:]]{4}){3}-[[:xdigit:]]{12}`)

// Spellings returns the types that a configured name stands for: the name itself and, if it contains UUIDs, the same
// with their 16 bytes. A binary column gives those bytes, which no configuration or file name can hold.
func Spellings(name string) []string {
	binary := uuid.ReplaceAllStringFunc(name, func(text string) string {
		b, _ := hex.DecodeString(strings.ReplaceAll(text, "-", ""))
		return string(b)
	})
	if binary == name {
		return []string{name}
	}
	return []string{name, binary}
}
