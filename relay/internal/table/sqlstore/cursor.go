package sqlstore

import (
	"encoding/base64"
	"regexp"
	"strings"

	"github.com/postrider/postrider/relay"
)

// A cursor holds a row's sort values as SQL literals, so it outlives the row and works on every relay. It comes
// back from a client, so each value must be exactly one literal of a form that SortColumn.Literal produces.
var (
	integerLiteral = regexp.MustCompile(`^-?\d{1,20}$`)
	sortLiterals   = map[string]*regexp.Regexp{
		"postgres": regexp.MustCompile(`^(NULL|'([^'\\]|'')*'|E'([^'\\]|''|\\\\)*')$`),
		"mysql":    regexp.MustCompile(`^(NULL|` + numberLiteral + `|(_utf8mb4 )?x'([0-9A-F]{2})*'|'[0-9a-f :.-]*')$`),
		"sqlite":   regexp.MustCompile(`^(NULL|` + numberLiteral + `|X'([0-9A-F]{2})*'|'([^']|'')*')$`),
	}
)

const numberLiteral = `-?\d+(\.\d+)?(e[+-]?\d+)?`

func encodeCursor(values []string) string {
	return base64.RawURLEncoding.EncodeToString([]byte(strings.Join(values, "\x00")))
}

func (a *Admin) decodeCursor(cursor string, columns int) ([]string, error) {
	if cursor == "" {
		return nil, nil
	}
	literal := integerLiteral
	if a.Mapped != nil {
		literal = sortLiterals[a.Engine]
	}
	text, err := base64.RawURLEncoding.DecodeString(cursor)
	values := strings.Split(string(text), "\x00")
	valid := err == nil && len(values) == columns
	for _, value := range values {
		valid = valid && literal.MatchString(value)
	}
	if !valid {
		return nil, &relay.SetupError{Kind: relay.SetupUsage, Thing: "cursor", Reason: "not a position in this table", Fix: "start again from the first page"}
	}
	return values, nil
}
