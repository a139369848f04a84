package advice

import (
	"bytes"
	"fmt"
	"log/slog"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/postrider/postrider/internal/base/diagnosis"
	"github.com/postrider/postrider/internal/base/shellquote"
)

var withFile = Invocation{Config: []Flag{{"-c", "p.yaml"}}}

func TestCommandsAreCompleted(t *testing.T) {
	in := Invocation{Config: []Flag{{"-c", "p.yaml"}, {"--set", "retention.sent=1d"}}, Outbox: "a", EventID: "it's", Group: []Flag{{"--topic", "t"}}}
	const start = "postrider -c p.yaml --set retention.sent=1d "
	for text, want := range map[string]string{
		"run postrider schema apply":                                 "run " + start + "--outbox a schema apply",
		"the relay's (postrider status), then postrider lanes reset": "the relay's (" + start + "status), then " + start + "--outbox a lanes reset",
		"postrider lanes reset and postrider run --until-drained":    start + "--outbox a lanes reset and " + start + "run --until-drained",
		"postrider events retry EVENT_ID --to-topic NAME, or":        start + `--outbox a events retry 'it'\''s' --to-topic NAME, or`,
		"postrider events list --status FAILED,DEAD, then":           start + "--outbox a events list --status FAILED,DEAD, then",
		"postrider prune --dry-run --set retention.sent=7d":          "postrider -c p.yaml --outbox a prune --dry-run --set retention.sent=7d",
		"postrider trace EVENT_ID --all-outboxes finds it":           start + `trace 'it'\''s' --all-outboxes finds it`,
		"postrider --outbox b verify":                                start + "--outbox b verify",
		"postrider deadletters list --group GROUP; x":                start + "deadletters list --topic t; x",
		"postrider inbox blocked --group 'a; postrider run'":         start + "inbox blocked --group 'a; postrider run'",
	} {
		assert.Equal(t, want, in.Complete(Parse(text)).String())
	}
	for _, text := range []string{
		"postrider stopped", "postrider: events e1", "postrider config init", "postrider keys list", "see postrider events list --help",
		"postrider run --dry-run -c new.yaml", "topic a.postrider status", `event "x postrider run" failed`, "postrider -c p.yaml run",
	} {
		assert.Equal(t, text, in.Complete(Parse(text)).String())
	}
	assert.Equal(t, "postrider events retry --to-topic NAME -- --all", Invocation{EventID: "--all"}.Complete(Parse("postrider events retry EVENT_ID --to-topic NAME")).String())
	chosen := Invocation{Config: []Flag{{"--outbox", "a"}}, Outbox: "a"}
	assert.Equal(t, "postrider --outbox a doctor, postrider --outbox a verify", chosen.Complete(chosen.Complete(Parse("postrider doctor, postrider verify"))).String())
}

func TestProseIsNeverTakenForACommandOrSQL(t *testing.T) {
	const name = `x postrider run: DROP TABLE "t"`
	fix := diagnosis.Say("rename " + name)
	assert.Equal(t, []diagnosis.Text{fix}, Lines(EndSQL(withFile.Complete(fix))))

	var out bytes.Buffer
	err := fmt.Errorf("open %s: %w", name, diagnosis.NotFound.New("table "+name, "does not exist").Run("postrider schema apply"))
	withFile.Logger(slog.New(slog.NewJSONHandler(&out, nil))).Error("stopped", "error", err)
	assert.Contains(t, out.String(), strconv.Quote("open "+name+": table "+name+": does not exist; postrider -c p.yaml schema apply"))
}

func TestOnlyTheRelaysOwnRetryIsCompletedInAStoredError(t *testing.T) {
	for _, stored := range []string{"(then run postrider events retry)", "(then run postrider events retry EVENT_ID)"} {
		assert.Equal(t, "(then run postrider -c p.yaml events retry 'e 1')", withFile.LastError(stored, "e 1"))
	}
	for _, stored := range []string{"run postrider source drop --yes", "(run postrider events retry --status FAILED --yes)",
		"(run postrider events retry --status DEAD --error 'a'$(id)'')", "(run postrider events retry --status DEAD --error 'a' --yes)"} {
		assert.Equal(t, stored, withFile.LastError(stored, "e1"))
	}
}

func TestKafkasToolsGetThePropertiesFile(t *testing.T) {
	in := Invocation{CommandConfig: "'my file'"}
	const start = "run kafka-acls.sh --bootstrap-server a:1,b:2"
	for _, had := range []string{"", " --command-config " + ClientProperties, " --command-config 'my file'"} {
		assert.Equal(t, start+" --command-config 'my file' --add", in.Complete(Parse(start+had+" --add")).String())
	}
	assert.Equal(t, strconv.Quote(start), in.Complete(Parse(strconv.Quote(start))).String())
	assert.Equal(t, start, in.LastError(start, "e1"))
}

func TestHiddenValueIsExplainedInALogLine(t *testing.T) {
	var out bytes.Buffer
	in := Invocation{Config: []Flag{{"--set", "a.key=A_KEY"}}, Hidden: []string{"A_KEY"}}
	log := in.Logger(slog.New(slog.NewJSONHandler(&out, nil)))
	log.Warn("slow", "hint", diagnosis.Say("wait"))
	require.NotContains(t, out.String(), "replace")
	log.Warn("dead", "hint", diagnosis.Say("run ").Run("postrider status"))
	require.Contains(t, out.String(), "replace A_KEY with")
}

func TestStatementsGetALineAndASemicolon(t *testing.T) {
	assert.Equal(t, []string{
		"ALTER ROLE r REPLICATION;", "or, if it is gone:", "DROP PUBLICATION p; CREATE PUBLICATION p;", "SET GLOBAL a = 1; -- also in the file",
		"GRANT x ON y TO z;", "grant this user SELECT on it", "postrider trace 'a: DROP TABLE t'",
	}, diagnosis.Strings(Lines(diagnosis.SQL("ALTER ROLE r REPLICATION").
		Say("\nor, if it is gone: ").SQL("DROP PUBLICATION p; CREATE PUBLICATION p").Say("\n").SQL("SET GLOBAL a = 1; -- also in the file").Say("\n").
		SQL("GRANT x ON y TO z;").Say("\n\ngrant this user SELECT on it\n").Run("postrider trace 'a: DROP TABLE t'"))))
	assert.Equal(t, "slow; CREATE INDEX i ON t (c);", EndSQL(EndSQL(Parse("slow; CREATE INDEX i ON t (c)"))).String())
	assert.Equal(t, "denied; GRANT x ON y TO z; then start again", EndSQL(Parse("denied; GRANT x ON y TO z; then start again")).String())
}

func TestLogLinesAreCompletedWithTheirEvent(t *testing.T) {
	var out bytes.Buffer
	log := Invocation{Outbox: "a"}.Logger(withFile.Logger(slog.New(slog.NewJSONHandler(&out, nil)))).With("relay", "r")
	log.Error("dead", "event_id", "e1", "error", "topic postrider run", "hint", diagnosis.Say("run ").Run("postrider events retry EVENT_ID"))
	require.Contains(t, out.String(), `"error":"topic postrider run","hint":"run postrider -c p.yaml --outbox a events retry e1"`)
}

func TestLoggedSQLIsQuotedOnlyWhereItMustBe(t *testing.T) {
	logged := func(fix string) string {
		var out bytes.Buffer
		Invocation{}.Logger(withFile.Logger(slog.New(slog.NewJSONHandler(&out, nil)))).Warn("denied", "fix", Parse(fix))
		return out.String()
	}
	assert.Contains(t, logged(`user "app" is denied; GRANT SELECT ON "public"."outbox_2" TO "app"`),
		`"fix":"user \"app\" is denied; GRANT SELECT ON public.outbox_2 TO app;"}`)
	assert.Contains(t, logged("SELECT f('\"a\"', `\"b\"`)"), `'\"a\"', `+"`"+`\"b\"`)
	for _, name := range []string{`"Outbox"`, `"user"`, `"index"`, `"a b"`, `"a""b"`, `"1a"`, `"current_user"`, `"é"`} {
		line := logged(`GRANT SELECT ON "t" TO ` + name)
		assert.Contains(t, line, "ON t TO "+strings.ReplaceAll(name, `"`, `\"`)+";")
		assert.Equal(t, 1, strings.Count(line, "backslash"), line)
	}
}

func FuzzUnquotingRemovesOnlyQuotes(f *testing.F) {
	f.Add("a \"b\": GRANT \"c\"\"d\" ON '\"e\"' TO \"f\"\n\"")
	f.Fuzz(func(t *testing.T, text string) {
		got, _ := unquoteNames(Parse(text))
		require.Equal(t, strings.ReplaceAll(text, `"`, ""), strings.ReplaceAll(got.String(), `"`, ""))
	})
}

func FuzzUserTextStaysOneArgument(f *testing.F) {
	for _, id := range []string{"e1", "a postrider run", "'; rm x", "-x postrider run", "a\npostrider run", `"`, "x: DROP TABLE t", "$1"} {
		f.Add(id)
	}
	f.Fuzz(func(t *testing.T, id string) {
		if id == "" {
			return
		}
		first := Invocation{EventID: id}.Complete(diagnosis.Say("event " + strconv.Quote(id) + ": ").Run("postrider events retry EVENT_ID"))
		want := "event " + strconv.Quote(id) + ": postrider -c p.yaml events retry " + shellquote.Operand(id)
		require.Equal(t, want, withFile.Complete(diagnosis.Join(Lines(first), "\n")).String())
		require.Equal(t, want, withFile.Complete(Parse(first.String())).String())
	})
}
