package schema

import (
	"fmt"
	"regexp"
	"strings"
	"testing"

	"github.com/postrider/postrider/outbox"
)

func TestPrint_EveryDialect(t *testing.T) {
	t.Parallel()
	for _, d := range outbox.Dialects() {
		text := Print(d)
		for _, table := range (catalogue{dialect: d}).tables() {
			if !strings.Contains(text, "CREATE TABLE IF NOT EXISTS "+table.name+" (") {
				t.Errorf("%s lacks %s", d, table.name)
			}
			for _, column := range table.columns {
				if !regexp.MustCompile(`(?m)^    ` + column + `\s`).MatchString(text) {
					t.Errorf("%s lacks %s.%s", d, table.name, column)
				}
			}
		}
		for version := 1; version <= Latest(d); version++ {
			if !strings.Contains(text, fmt.Sprintf("INTO postrider_schema (version) VALUES (%d)", version)) {
				t.Errorf("%s does not note version %d", d, version)
			}
		}
		if Latest(d) != 2 {
			t.Errorf("%s: latest %d", d, Latest(d))
		}
	}
	if Print("oracle") != "" || Latest("oracle") != 0 {
		t.Error("an unknown dialect has SQL")
	}
}

// TestPrint_OnePart: what is printed for a part makes its tables and notes its version, and no others.
func TestPrint_OnePart(t *testing.T) {
	t.Parallel()
	for _, d := range outbox.Dialects() {
		for part, other := range map[Part]string{Outbox: "inbox_", Inbox: "outbox_"} {
			text := Print(d, part)
			for _, table := range (catalogue{dialect: d, parts: chosen{part}}).tables() {
				if !strings.Contains(text, "CREATE TABLE IF NOT EXISTS "+table.name+" (") {
					t.Errorf("%s %s lacks %s", d, part, table.name)
				}
			}
			if strings.Contains(text, "EXISTS "+other) || !strings.Contains(text, fmt.Sprintf("(version) VALUES (%d)", Latest(d, part))) {
				t.Errorf("%s %s: %s", d, part, text)
			}
		}
		if Latest(d, Outbox) != 1 || Latest(d, Inbox) != 2 || Print(d, Inbox, Outbox) != Print(d) {
			t.Errorf("%s: latest %d, %d", d, Latest(d, Outbox), Latest(d, Inbox))
		}
	}
	if Print(outbox.SQLite, "inbxo") != "" || Latest(outbox.SQLite, "inbxo") != 0 {
		t.Error("an unknown part has SQL")
	}
}

func TestStep_Statements(t *testing.T) {
	t.Parallel()
	s := step{text: "-- a comment; with a semicolon;\nCREATE TABLE t (\n    -- one;\n    a TEXT DEFAULT ';' -- two; three\n);\n\nINSERT INTO t VALUES ('x');\n"}
	got := s.statements()
	if len(got) != 2 || !strings.HasPrefix(got[0], "CREATE TABLE t (\n    a TEXT DEFAULT ';'") || got[1] != "INSERT INTO t VALUES ('x')" {
		t.Fatalf("%q", got)
	}
	for _, d := range outbox.Dialects() {
		steps, err := stepsOf(d)
		if err != nil {
			t.Fatal(err)
		}
		whole := 0
		for _, s := range steps {
			for _, statement := range s.statements() {
				whole++
				if strings.Count(statement, "(") != strings.Count(statement, ")") {
					t.Errorf("%s: half a statement: %s", d, statement)
				}
			}
		}
		if whole < 9 {
			t.Errorf("%s: %d statements", d, whole)
		}
	}
}

func TestPermissionError_Error(t *testing.T) {
	t.Parallel()
	err := catalogue{dialect: outbox.Postgres}.lacks("CREATE", "CREATE", `schema "public"`, "App", nil)
	want := `user App lacks CREATE on schema "public": ask an administrator to run: GRANT CREATE ON schema "public" TO "App"`
	if err.Error() != want {
		t.Errorf("got  %s\nwant %s", err, want)
	}
}

// TestIncomplete_EveryColumn: each column has a definition in the files, and what is advised names it.
func TestIncomplete_EveryColumn(t *testing.T) {
	t.Parallel()
	for _, d := range outbox.Dialects() {
		steps, err := stepsOf(d)
		if err != nil {
			t.Fatal(err)
		}
		for _, table := range (catalogue{dialect: d}).tables() {
			for _, column := range table.columns {
				definition := definitionOf(steps, table.name, column)
				if definition == "" || strings.Contains(definition, "--") || strings.Count(definition, "(") != strings.Count(definition, ")") {
					t.Errorf("%s: %s.%s is %q", d, table.name, column, definition)
				}
				fix := incomplete(d, steps, table.name, []string{column}).Fix[0]
				if !strings.HasPrefix(fix, "ALTER TABLE "+table.name+" ADD COLUMN "+column) && !strings.HasPrefix(fix, "restore column "+column) {
					t.Error(fix)
				}
			}
		}
	}
	steps, _ := stepsOf(outbox.SQLite)
	for column, want := range map[string]string{
		"status":     "TEXT NOT NULL DEFAULT 'NEW' CHECK (status IN ('NEW', 'SENDING', 'SENT', 'FAILED', 'DEAD'))",
		"topic":      "TEXT CHECK (length(topic) <= 249)",
		"created_at": "TEXT NOT NULL DEFAULT (strftime('%Y-%m-%dT%H:%M:%fZ', 'now'))",
	} {
		if got := definitionOf(steps, "outbox_events", column); got != want {
			t.Errorf("%s: %q", column, got)
		}
	}
	if got := incomplete(outbox.SQLite, steps, "outbox_events", []string{"created_at"}).Error(); strings.Contains(got, "ALTER TABLE") {
		t.Error(got)
	}
}
