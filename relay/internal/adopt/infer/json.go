package infer

import (
	"encoding/json"
	"maps"
	"slices"
	"strings"

	"github.com/postrider/postrider/internal/base/jsonpath"
)

// whole returns the sampled values that were not cut short.
func whole(c *column) []string {
	return filter(c.values, func(v string) bool { return len(v) < sampleChars && v != "null" })
}

func isObject(value string) bool {
	return strings.HasPrefix(strings.TrimSpace(value), "{") && json.Valid([]byte(value))
}

// holdsJSON reports whether the sample is mostly JSON objects. A few malformed rows must not change the mapping.
func holdsJSON(c *column) bool { return 2*len(filter(whole(c), isObject)) > len(whole(c)) }

// members presents the members of the sampled JSON objects as columns, each named by its path.
// A member is nullable if some object lacks it.
func members(c *column) (found []*column) {
	if c == nil {
		return nil
	}
	byName, objects := map[string][]json.RawMessage{}, 0
	for _, value := range whole(c) {
		var object map[string]json.RawMessage
		if json.Unmarshal([]byte(value), &object) != nil {
			continue
		}
		objects++
		for name, raw := range object {
			byName[name] = append(byName[name], raw)
		}
	}
	for _, name := range slices.Sorted(maps.Keys(byName)) {
		path := jsonpath.Path{{Name: name}}.String()
		if c.sqlType == memberType {
			path = path[1:]
		}
		m := &column{name: c.name + path, sqlType: memberType, kind: text, forms: nameForms(name, "")}
		for _, raw := range byName[name] {
			switch raw[0] {
			case '{', '[':
				m.kind = document
			case 't', 'f':
				m.kind = boolean
			}
			if value := jsonpath.Value(raw).Text(); len(value) > 0 {
				m.values = append(m.values, string(value))
			}
		}
		if m.nullable = len(m.values) < objects; len(m.values) > 0 {
			found = append(found, m)
		}
	}
	return found
}

const memberType = "JSON member"

// sampledField returns the column or top-level JSON member that a field's value names, or nil.
func (in *inference) sampledField(source string) *column {
	name, _, isPath := strings.Cut(strings.TrimSuffix(source, "?"), "$")
	c := in.column(name)
	if !isPath {
		return c
	}
	all := members(c)
	if i := indexName(names(all), source); i >= 0 {
		return all[i]
	}
	return nil
}
