package e2e

import (
	"log/slog"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/postrider/postrider/relay/internal/text/advice"
)

func TestLoggedSQL_KeepsTheQuotesOfEveryKeyword(t *testing.T) {
	t.Parallel()
	r := newRig(t, onPostgresNewest)
	var names string
	require.NoError(t, r.db.QueryRow(`SELECT string_agg('"' || word || '"', ', ') FROM pg_get_keywords() WHERE catcode <> 'U'`).Scan(&names))
	var line strings.Builder
	advice.Invocation{}.Logger(slog.New(slog.NewJSONHandler(&line, nil))).Warn("", "fix", "SELECT "+names)
	require.Contains(t, line.String(), strings.ReplaceAll(names, `"`, `\"`))
}
