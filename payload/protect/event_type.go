package protect

import (
	"regexp"
	"slices"
	"strings"

	"golang.org/x/text/width"
)

const everyType = "*"

var (
	// typePattern finds wildcards, regular expressions and unexpanded variables, which would match no event.
	typePattern = regexp.MustCompile(`[*?]|^[%^]|%$|\.\+|\$\{`)
	typeList    = regexp.MustCompile(`[,;|、\n]`)
	// compoundType tells "OrderCreated OrderPaid", a list, from "Order Created".
	compoundType = regexp.MustCompile(`\pL[._-]\pL|\p{Ll}\p{Lu}`)
)

// EventTypes returns EventType and, if that is a list, each type in it. The whole text counts as a type too,
// because some contain commas.
func (r Rule) EventTypes() []string {
	types, seen := []string{r.EventType}, map[string]bool{r.EventType: true, "": true}
	for _, part := range typeList.Split(width.Fold.String(r.EventType), -1) {
		names := strings.Fields(part)
		if slices.ContainsFunc(names, func(name string) bool { return !compoundType.MatchString(name) }) {
			names = []string{part}
		}
		for _, name := range names {
			if name = strings.Trim(name, " \t\u00a0\u200b\"'“”‘’[]().。"); !seen[name] {
				types, seen[name] = append(types, name), true
			}
		}
	}
	return types
}

// foldType ignores case, and the padding of a CHAR column.
func foldType(eventType string) string { return strings.ToLower(strings.TrimSpace(eventType)) }
