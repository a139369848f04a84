package e2e

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// manualPage runs the examples of one page. In a console block, "$ " begins a command, and the lines below it are its output.
type manualPage struct {
	*rig
	name, text string
	sessions   []string // Each is a command with its output. Those that have run are removed.
}

// manual reads a page, with the pairs of old and new strings replaced. The test fails unless it runs all of the page's commands.
func (r *rig) manual(name string, replacements ...string) *manualPage {
	p := &manualPage{rig: r, name: name, text: strings.NewReplacer(replacements...).Replace(checkoutFile(r.t, name))}
	for _, block := range p.blocks("console") {
		p.sessions = append(p.sessions, strings.Split("\n"+block, "\n$ ")[1:]...)
	}
	r.t.Cleanup(func() { assert.Empty(r.t, p.sessions, "%s has commands that no test has run", name) })
	return p
}

// manual runs a page's commands against this dev.
func (d *devRun) manual(name string, replacements ...string) *manualPage {
	d.env = []string{"PATH=" + os.Getenv("PATH"), "HOME=" + d.dir, "POSTRIDER_CONFIG=" + d.at.Config}
	return d.rig.manual(name, replacements...)
}

// blocks returns the page's code blocks in one language.
func (p *manualPage) blocks(language string) (blocks []string) {
	for _, m := range regexp.MustCompile("(?ms)^```"+language+"\n(.*?)^```").FindAllStringSubmatch(p.text, -1) {
		blocks = append(blocks, m[1])
	}
	return blocks
}

// shows runs the page's next command, which must contain the given words, and compares what a terminal would show.
func (p *manualPage) shows(words string) {
	p.t.Helper()
	require.NotEmpty(p.t, p.sessions, "%s has no more commands", p.name)
	command, want, _ := strings.Cut(strings.ReplaceAll(p.sessions[0], "\\\n", ""), "\n")
	p.sessions = p.sessions[1:]
	require.Contains(p.t, command, words)
	postrider, err := current()
	require.NoError(p.t, err)
	bin := p.t.TempDir()
	require.NoError(p.t, os.Symlink(postrider, filepath.Join(bin, "postrider")))
	shell := p.startBinary(func() (string, error) { return "/bin/sh", nil }, "-c", `PATH=$0:$PATH; exec 2>&1; `+command, bin)
	shell.wait()
	got := shell.stdout.String()
	assert.True(p.t, sameOutput(want, got), "%s shows:\n$ %s\n%s\nbut it prints:\n%s", p.name, command, want, got)
}

// varying matches what differs from run to run: UUIDs, times, durations, ports and the name of dev's outbox.
var varying = regexp.MustCompile(`\b([0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}|(\d{4}-\d\d-\d\d[T ])?\d\d:\d\d:\d\d(\.\d+)?Z?|` +
	`([\d.]+(ms|µs|[dhms]))+|127\.0\.0\.1:\d+|dev-[a-z0-9]{8})\b`)

// sameOutput ignores what varies, blank lines and the widths of columns. A line of three dots stands for any number of lines.
func sameOutput(shown, printed string) bool {
	normal := func(text string) (lines string) {
		for line := range strings.Lines(varying.ReplaceAllString(text, "*")) {
			if words := strings.Fields(line); len(words) > 0 {
				lines += strings.Join(words, " ") + "\n"
			}
		}
		return lines
	}
	pattern := regexp.MustCompile(`(?m)^(\\\.){3}\n`).ReplaceAllLiteralString(regexp.QuoteMeta(normal(shown)), `(.*\n)*`)
	return regexp.MustCompile("^" + pattern + "$").MatchString(normal(printed))
}

func TestManual_OutputMayDifferOnlyInWhatVaries(t *testing.T) {
	t.Parallel()
	const shown = "sent  2026-05-01T10:00:00.5Z, 3s ago\n...\ndead  1\n"
	require.True(t, sameOutput(shown, "sent 2027-01-02T11:12:13Z, 1m20s ago\nfailed 0\ndead 1\n"))
	require.False(t, sameOutput(shown, "sent 2027-01-02T11:12:13Z, 3s ago\ndead 2\n"))
	require.False(t, sameOutput(shown, "sent 2027-01-02T11:12:13Z, 3s ago\ndead 1\nerror\n"))
	require.False(t, sameOutput("", "error\n"))
}

func TestManual_EveryPageWithOutputHasATest(t *testing.T) {
	t.Parallel()
	var tests string
	files, _ := filepath.Glob("manual_*_test.go")
	for _, file := range files {
		tests += checkoutFile(t, "relay/internal/tests/e2e/"+file)
	}
	pages, _ := filepath.Glob(checkout + "/docs/*/*.md")
	require.NotEmpty(t, pages)
	for _, page := range append(pages, checkout+"/README.md", checkout+"/docs/runbook.md") {
		name, err := filepath.Rel(checkout, page)
		require.NoError(t, err)
		if strings.Contains(checkoutFile(t, name), "```console\n") {
			assert.True(t, strings.Contains(tests, `.manual("`+name+`"`), "no test runs the console blocks of %s", name)
		}
	}
}
