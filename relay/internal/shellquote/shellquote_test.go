package shellquote

import (
	"os/exec"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestShellReadsTheSameWords(t *testing.T) {
	words := []string{"", "plain", "订单", "two words", "it's", `"$HOME"`, "$(echo x)", "`echo x`", "*", "~", "#", "{a,b}", `\n`, "=x",
		"line\r\n1", "\x1b[0m'\\!订", "\u202e"}
	line := Join(words)
	require.NotRegexp(t, `\pC`, line)
	out, err := exec.CommandContext(t.Context(), "bash", "-c", `printf '%s\0' `+line).Output()
	require.NoError(t, err)
	require.Equal(t, strings.Join(words, "\x00")+"\x00", string(out))
}
