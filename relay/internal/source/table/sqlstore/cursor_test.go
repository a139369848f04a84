package sqlstore

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// Whatever a client sends, each value of an accepted cursor is one literal.
func FuzzCursorHoldsOnlyLiterals(f *testing.F) {
	for _, value := range []string{"NULL", "-1.5e+20", "'it''s'", `E'a\\b'`, "_utf8mb4 x'41'", "X'00'",
		"1 OR 1=1", "'a' OR 'b'", `'a\'' OR 1 --'`, `E'a\'' OR 1 --'`, "1\n; SELECT 1", "'a'\n'b'", "(SELECT 1)", "1\x002", "'"} {
		f.Add(value)
	}
	f.Fuzz(func(t *testing.T, value string) {
		for _, engine := range []string{"postgres", "mysql", "sqlite"} {
			a := Admin{Engine: engine, Mapped: struct{ Mapped }{}}
			values, err := a.decodeCursor(encodeCursor([]string{value}), 1)
			if err != nil || value == "" {
				continue
			}
			require.Equal(t, []string{value}, values)
			prefix, text, quoted := strings.Cut(value, "'")
			if !quoted {
				require.Empty(t, strings.Trim(strings.TrimPrefix(value, "NULL"), "0123456789.e+-"))
				continue
			}
			require.Contains(t, []string{"", "E", "x", "X", "_utf8mb4 x"}, prefix)
			text = strings.NewReplacer("''", "", `\\`, "").Replace(text)
			require.Equal(t, len(text)-1, strings.Index(text, "'"), "the string ends early")
			require.True(t, engine == "sqlite" || !strings.Contains(text, `\`))
		}
	})
}
