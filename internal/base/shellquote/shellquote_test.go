package shellquote

import (
	"os/exec"
	"strings"
	"testing"
	"unicode"
)

func TestShellReadsTheSameWords(t *testing.T) {
	words := []string{"", "plain", "订单", "two words", "it's", `"$HOME"`, "$(echo x)", "`echo x`", "*", "~", "#", "{a,b}", `\n`, "=x",
		"line\r\n1", "\x1b[0m'\\!订", "\u202e"}
	line := Join(words)
	if strings.ContainsFunc(line, func(r rune) bool { return !unicode.IsPrint(r) }) {
		t.Errorf("unprintable characters in %q", line)
	}
	out, err := exec.CommandContext(t.Context(), "bash", "-c", `printf '%s\0' `+line).Output()
	if want := strings.Join(words, "\x00") + "\x00"; err != nil || string(out) != want {
		t.Errorf("the shell read %q (%v), want %q", out, err, want)
	}
}

func TestOperandIsNeverAFlag(t *testing.T) {
	for s, want := range map[string]string{"e1": "e1", "--all": "-- --all", "-a b": "-- '-a b'"} {
		if got := Operand(s); got != want {
			t.Errorf("Operand(%q) = %s, want %s", s, got, want)
		}
	}
}
