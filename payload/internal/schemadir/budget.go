package schemadir

import (
	"errors"
	"fmt"
	"slices"
	"strings"
)

// The compiler cannot be interrupted, and its time grows with the square of the number of subschemas. These limits
// keep loading within seconds, and unlike a timeout they do not depend on load.
const (
	maxEntries    = 20_000   // files and subdirectories
	maxDirBytes   = 32 << 20 // of all files
	maxTypeWeight = 20_000   // of an event type's file and those that it refers to
	maxDirWork    = 400_000  // the weights of all event types, and the squares below
	squareDivisor = 1_500    // compiling n subschemas counts as n*n/squareDivisor
	// The compiler may copy its index of subschemas for each different JSON pointer that is referred to.
	copiesPerWeight = 2_000
)

var (
	errLargeType = fmt.Errorf("is too large to compile: with the files that it refers to, it has more than about %d subschemas", maxTypeWeight)
	errLargeDir  = errors.New("the schemas are too large to compile together; split large shared files, so that each type refers only to what it needs")
)

// cost measures the documents that one event type needs.
type cost struct {
	sixteenths int
	pointers   map[string]bool
}

// weight is about the number of subschemas. Other values count for less, and those with a long location, which the
// compiler copies and compares, for more.
func (c *cost) weight() int {
	n := c.sixteenths / 16
	return n + n*len(c.pointers)/copiesPerWeight
}

func (c *cost) add(value any, location int) {
	n := 16 + location/16
	switch v := value.(type) {
	case map[string]any:
		if ref, _ := v["$ref"].(string); strings.Contains(ref, "#/") {
			c.pointers[ref] = true
		}
		for name, member := range v {
			if _, text := member.(string); text && slices.Contains([]string{"$id", "id", "$anchor", "$dynamicAnchor"}, name) {
				n += 48 // identifiers are compared with each other
			}
			c.add(member, location+1+len(name))
		}
	case []any:
		for _, item := range v {
			c.add(item, location+2)
		}
	case bool:
	case string:
		n = 1 + len(v)/256
	default:
		n = 1
	}
	c.sixteenths += n
}
