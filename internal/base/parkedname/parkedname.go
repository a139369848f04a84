// Package parkedname names the tables of log-only mode. The relay creates them, and the writer recognizes the mode by them.
package parkedname

import (
	"fmt"
	"hash/crc32"
	"slices"
	"strings"
)

// StateSuffix ends the name of the state table. A row with seq > 0 there means that the outbox is in log-only mode.
const StateSuffix = "_parked_state"

// Of returns the parts of a name in the outbox table's schema, given the parts of that table's. It fits PostgreSQL's 63 bytes.
func Of(table []string, suffix string) []string {
	parts := slices.Clone(table)
	name := &parts[len(parts)-1]
	if len(*name) > 48 {
		*name = fmt.Sprintf("%s_%08x", strings.ToValidUTF8((*name)[:39], ""), crc32.ChecksumIEEE([]byte(*name)))
	}
	*name += suffix
	return parts
}
