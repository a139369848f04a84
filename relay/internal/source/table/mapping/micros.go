package mapping

import (
	"slices"
	"strconv"
	"strings"
)

// micros spells a time as microseconds since 1970. One without a zone counts as UTC, so that no setting can change an event id.
// Other values stay as they are, except for what writers store instead of NULL, which each reader spells differently.
func micros(value []byte) []byte {
	text := string(value)
	if at, _ := ParseTime(text); !at.IsZero() {
		return strconv.AppendInt(nil, max(at.UnixMicro(), 0), 10)
	}
	if strings.HasPrefix(text, "0000-") || strings.HasPrefix(text, "0001-") {
		return []byte("0")
	}
	return value
}

// readsMicros reports whether s passes a column to micros.
func (m *Mapping) readsMicros(s *source, column string) bool {
	if s == nil {
		return false
	}
	if s.op == opMicros && m.idColumn(s, []string{column}) != "" {
		return true
	}
	return slices.ContainsFunc(s.args, func(arg *source) bool { return m.readsMicros(arg, column) })
}
