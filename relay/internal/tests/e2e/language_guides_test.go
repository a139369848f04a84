package e2e

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/postrider/postrider/relay/internal/tests/testport"
	"github.com/postrider/postrider/relay/internal/tests/tier"
)

// The test follows a guide's numbered steps in an empty directory. It changes only the addresses, and pins pip's versions.
func TestLanguageGuide_EndsWithADeadLetterReplayedInTheConsole(t *testing.T) {
	tier.Wide(t)
	t.Parallel()
	for page, c := range map[string]struct{ example, server string }{"python": {"sqlalchemy", onSQLite}, "spring": {"spring", onMySQL}} {
		t.Run(page, func(t *testing.T) {
			t.Parallel()
			needExampleRuntime(t, c.example)
			chromium(t)
			g := newGuideReader(newRig(t, c.server))
			g.follow(page)
			require.True(t, g.replayed)
			require.Contains(t, g.seen, `{"points":30}`)
		})
	}
}

func TestDjangoGuide_EndsWithAnAppliedEvent(t *testing.T) {
	tier.Wide(t)
	t.Parallel()
	needExampleRuntime(t, "sqlalchemy")
	g := newGuideReader(newRig(t, onSQLite))
	g.follow("django")
	require.Contains(t, g.seen, "(1, 'black tea')\n")
}

type guideReader struct {
	*rig
	addresses               *strings.Replacer
	console                 string
	service                 *process
	lastCommand, lastOutput string
	seen                    []string
	replayed                bool
}

func newGuideReader(r *rig) *guideReader {
	postrider, err := current()
	require.NoError(r.t, err)
	clone, err := filepath.Abs(checkout)
	require.NoError(r.t, err)
	bin := r.t.TempDir()
	require.NoError(r.t, os.Symlink(postrider, filepath.Join(bin, "postrider")))
	r.env = nil
	for _, variable := range os.Environ() { // pip and Maven need the user's environment, but the service must not find its servers there.
		if !strings.HasPrefix(variable, "DATABASE_URL=") && !strings.HasPrefix(variable, "KAFKA_") && !strings.HasPrefix(variable, "SPRING_") {
			r.env = append(r.env, variable)
		}
	}
	r.env = append(r.env, "PATH="+bin+":"+os.Getenv("PATH"), "CHECKOUT="+clone, "PIP_CONSTRAINT="+clone+"/examples/sqlalchemy/requirements.txt")

	kafka, service := testport.Reserve(r.t).String(), testport.Reserve(r.t).String()
	return &guideReader{rig: r, addresses: strings.NewReplacer(
		"postrider dev", "postrider dev --kafka-listen "+kafka+" --listen "+testport.Reserve(r.t).String(),
		"127.0.0.1:9092", kafka,
		" --reload", "", // The reloader's child would outlive the test.
		"8000", strings.TrimPrefix(service, "127.0.0.1:"),
		"mysql://app:password@127.0.0.1:3306/shop", r.url,
	)}
}

func (g *guideReader) follow(page string) {
	text, err := os.ReadFile(filepath.Join(checkout, "docs/start", page+".md"))
	require.NoError(g.t, err)
	steps := regexp.MustCompile(`(?s)\n## 1\. .*?\n## \D`).FindString(string(text))
	for _, block := range regexp.MustCompile("(?s)(.*?)\n```(\\w+)\n(.*?)```").FindAllStringSubmatch(steps, -1) {
		prose, language, code := block[1], block[2], g.addresses.Replace(block[3])
		if strings.Contains(prose, "Open the `Console` link") {
			g.replayInConsole(prose)
		}
		switch language {
		case "sh":
			g.enter(code)
		case "text":
			g.awaitShown(code, strings.HasSuffix(prose, "log says:\n"))
			g.seen = append(g.seen, g.lastOutput)
		default:
			name := regexp.MustCompile("`([^`]+)`:\n$").FindStringSubmatch(prose)
			require.NotNil(g.t, name, "no file name comes before: %s", code)
			if strings.HasSuffix(prose, "Add this to "+name[0]) {
				before, err := os.ReadFile(filepath.Join(g.dir, name[1]))
				require.NoError(g.t, err)
				code = string(before) + "\n" + code
			}
			g.saveFile(name[1], code)
		}
	}
}

func (g *guideReader) enter(command string) {
	bash := func() (string, error) { return "bash", nil }
	g.lastCommand = ""
	switch {
	case strings.HasPrefix(command, "postrider dev"):
		g.console = g.startBinary(bash, "-c", "exec "+command).awaitOutput(`Console +(\S+)\n`)[1]
	case strings.HasPrefix(command, ".venv/bin/uvicorn"), strings.HasPrefix(command, "java "), strings.Contains(command, "postrider_consume"):
		g.service = g.startBinary(bash, "-c", "exec >&2 "+command)
		g.service.awaitLog("Uvicorn running|Started Application|consumer search started")
	default:
		p := g.startBinary(bash, "-ec", command)
		g.awaitWithin(5*waitLimit, command, p.isOver) // A first build downloads its dependencies.
		require.Zero(g.t, p.wait(), "%s%s", command, p.stdout.String())
		g.lastCommand, g.lastOutput = command, p.stdout.String()
	}
}

// awaitShown repeats the last command until it prints what the guide shows, because the consumer works in the background.
func (g *guideReader) awaitShown(shown string, inLog bool) {
	// Ids, positions, times and paths differ between runs, and the widths of columns with them.
	varying := regexp.MustCompile(`[0-9a-f-]{36}|\d+:[\d:]+|\d{4}-\d\d-\d\d|\[\d]@\d|/\S+|\s+`)
	has := func(output string) bool {
		return strings.Contains(varying.ReplaceAllString(output, ""), varying.ReplaceAllString(shown, ""))
	}
	switch {
	case inLog:
		g.await(shown, func() bool { return has(g.service.stderr.String()) })
	case g.lastCommand != "":
		g.await(shown, func() bool {
			g.enter(g.lastCommand)
			return has(g.lastOutput)
		})
	}
}

// replayInConsole clicks what the guide puts in bold, and the event's link before the last of those.
func (g *guideReader) replayInConsole(prose string) {
	base, token, _ := strings.Cut(g.console, "/sign-in")
	b := g.newBrowser(base)
	b.open("/sign-in" + token)
	const labeled, beside = "e.innerText.trim().startsWith(%q)", `e.closest("td")?.innerText.includes(%q)`
	click := func(match, text string) {
		b.reloadUntil(text)
		evaluate[string](b, `[...document.querySelectorAll("a, button")].find(e => `+match+`).id = "next"`, text)
		b.follow("#next")
	}
	for _, bold := range regexp.MustCompile(`\*\*(.+?)\*\*`).FindAllStringSubmatch(prose, -1) {
		if strings.HasPrefix(bold[1], "Replay") {
			click(beside, g.service.awaitLog(`event (\S+) is a dead letter`)[1])
		}
		click(labeled, bold[1])
	}
	require.NotContains(g.t, b.text(), "may already have been applied", "the consumer parks its keys")
	b.submit("[name=reason]", "the account exists now")
	g.replayed = true
}
