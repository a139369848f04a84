package sqlstore

import (
	"encoding/base64"
	"strings"

	"github.com/postrider/postrider/internal/base/diagnosis"
	"github.com/postrider/postrider/relay/internal/source/db"
)

// A cursor holds a row's sort values as SQL literals, so it outlives the row and works on every relay. It comes
// back from a client, so each value must be exactly one literal.
func encodeCursor(values []string) string {
	return base64.RawURLEncoding.EncodeToString([]byte(strings.Join(values, "\x00")))
}

func (a *Admin) decodeCursor(cursor string, columns int) ([]string, error) {
	if cursor == "" {
		return nil, nil
	}
	isLiteral := a.DB().IsSortLiteral
	if a.isPlain() {
		isLiteral = func(value string) bool { return db.IsInteger(value) && len(value) <= len("-9223372036854775808") }
	}
	text, err := base64.RawURLEncoding.DecodeString(cursor)
	values := strings.Split(string(text), "\x00")
	valid := err == nil && len(values) == columns
	for _, value := range values {
		valid = valid && isLiteral(value)
	}
	if !valid {
		return nil, diagnosis.Usage.New("cursor", "not a position in this table").Say("start again from the first page")
	}
	return values, nil
}
