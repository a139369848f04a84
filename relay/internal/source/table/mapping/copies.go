package mapping

import (
	"slices"
	"strings"

	"github.com/postrider/postrider/internal/base/jsonpath"
)

// CopiedPaths returns the parts of the payload that another field's source also reads, relative to the payload.
// It ignores invalid sources.
func CopiedPaths(payload, field string) (paths []jsonpath.Path) {
	from, err := parseSource(payload)
	if err != nil {
		return nil
	}
	to, err := parseSource(field)
	if err != nil {
		return nil
	}
	from.eachColumn(func(p *source) {
		to.eachColumn(func(f *source) {
			if n := min(len(p.path), len(f.path)); shareColumn(p.text, f.text) && slices.Equal(p.path[:n], f.path[:n]) {
				paths = append(paths, f.path[n:])
			}
		})
	})
	return paths
}

// shareColumn reports whether two specifications can resolve to the same column.
func shareColumn(a, b string) bool {
	names := func(spec string) []string { return strings.Split(strings.TrimSuffix(spec, "?"), "|") }
	others := names(b)
	return slices.ContainsFunc(names(a), func(name string) bool {
		return slices.ContainsFunc(others, func(other string) bool { return strings.EqualFold(unquoted(name), unquoted(other)) })
	})
}

// unquoted removes the quotes of a name that was copied from SQL.
func unquoted(name string) string { return strings.Trim(name, " \"`") }
