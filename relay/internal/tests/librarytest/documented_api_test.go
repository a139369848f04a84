package librarytest

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestDocs_APICheckKeepsOnlyBreaksOfDocumentedNames(t *testing.T) {
	t.Parallel()
	page := filepath.Join(t.TempDir(), "page.md")
	require.NoError(t, os.WriteFile(page, []byte("Call `Run` on a `Store`, or `Cancel`. Dialects differ.\n"+
		"```go\nr := app.Embed(app.EmbedOptions{})\nvar e *app.Embedded\noutbox.Write(outbox.Event{}, consumer.Options{})\n```\n"+
		"```python\nDiff()\n```\n"), 0o600))
	for _, c := range []struct {
		module, finding string
		breaks          bool
	}{
		{".", "- ./outbox.Write: removed", true},
		{".", "- ./outbox.Event.Unnamed: changed from int to string", true},
		{".", "- ./outbox.(*Unnamed).Cancel: removed", true},
		{".", "- ./internal/base.(*T).Unnamed, method set of *example.com/outbox.Event: removed", true},
		{".", "- package example.com/outbox: removed", true},
		{".", "- ./outbox.Dialects: removed", false},
		{".", "- ./outbox/outboxtest.Diff: changed from func(Event) to func()", false},
		{"inbox/observe", "- Options.Unnamed: removed", true},
		{"relay", "- ./app.Embed: removed", true},
		{"relay", "- ./app.(*Embedded).Unnamed: removed", true},
		{"relay", "- ./app.EmbedOptions.Unnamed: removed", true},
		{"relay", "- package example.com/relay/app: removed", true},
		{"relay", "- package example.com/relay/kafka: removed", false},
		{"relay", "- Store.Run: removed", false},
		{"relay", "- ./app.Run: removed", false},
		{"relay", "- ./app.Options.Config: changed from *config.Config to *Config", false},
		{"relay", "apidiff failed", true},
	} {
		cmd := exec.CommandContext(t.Context(), "awk", "-v", "module="+c.module, "-f", filepath.Join(repository(), "dev/lib/documented.awk"), page, "-")
		cmd.Stdin = strings.NewReader(c.finding + "\n")
		out, err := cmd.CombinedOutput()
		require.NoError(t, err, "%s", out)
		require.Equal(t, map[bool]string{true: c.finding + "\n"}[c.breaks], string(out), c.finding)
	}
}
