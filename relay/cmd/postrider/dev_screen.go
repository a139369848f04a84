package main

import (
	"context"
	"encoding/json"
	"fmt"
	"os"

	"github.com/postrider/postrider/internal/base/diagnosis"
	"github.com/postrider/postrider/internal/base/shellquote"
	"github.com/postrider/postrider/outbox"
	"github.com/postrider/postrider/relay/internal/config"
	"github.com/postrider/postrider/relay/internal/dev"
	"github.com/postrider/postrider/relay/internal/ops"
	"github.com/postrider/postrider/relay/internal/source/db"
	"github.com/postrider/postrider/relay/internal/source/db/dburl"
)

func devWarning(at dev.Addresses) string {
	warning := "postrider dev is not for production: its broker is a throwaway, and has no authentication."
	if dev.InMemory {
		warning += "\nOn Windows the broker keeps its records and offsets in memory, so they are lost when it stops. The database's rows stay."
	}
	if at.Config == nil {
		return warning + "\nA relay on this address marks its events as sent, although no real Kafka gets them. Give it only a development database."
	}
	return warning
}

func (c *cli) printDevScreen(at dev.Addresses) {
	row := func(name, value string) {
		if value != "" {
			fmt.Fprintf(c.out, "  %-9s %s\n", name, printable(value))
		}
	}
	fmt.Fprintf(c.out, "%s\n\n", devWarning(at))
	row("Kafka", at.Kafka)
	row("Database", at.Database)
	row("Console", at.Console)
	if at.Config != nil {
		executable, _ := os.Executable()
		row("Commands", startedAs(executable, os.Args[0])+" -c "+shellquote.Word(c.config.file)+" status")
		fmt.Fprintf(c.out, "\n%s\n", firstEvent(&at.Config.Config))
	}
	fmt.Fprint(c.out, "\nPress Ctrl-C to stop.\n")
}

// firstEvent says how to write one. Its INSERT generates the id, so it can be pasted again and again.
func firstEvent(cfg *config.Config) string {
	table := printable(cfg.Outbox.Table)
	if !cfg.Table().Own { // Only the service knows what its other columns need.
		return "To publish an event, insert a row into " + table + " as your service does."
	}
	client, id := "psql", "gen_random_uuid()"
	if engine := db.EngineOf(cfg.DatabaseURL()); engine == outbox.MySQL {
		client, id = "mysql", "UUID()"
	} else if engine == outbox.SQLite {
		client, id = "sqlite3 "+shellquote.Word(dburl.SQLiteFile(cfg.DatabaseURL())), "lower(hex(randomblob(16)))"
	}
	return fmt.Sprintf("To publish an event, paste this into %s or any other client:\n\n"+
		"  INSERT INTO %s (event_id, aggregate_type, aggregate_id, event_type, payload)\n"+
		`  VALUES (%s, 'Greeting', '1', 'HelloSaid', '{"text": "hello"}');`, client, table, id)
}

// printDevJSON prints one line, so that a script can read it while the command keeps running.
func (c *cli) printDevJSON(at dev.Addresses) {
	line := map[string]any{"database_url": at.Database, "bootstrap_servers": at.Kafka, "console_url": at.Console, "config": at.ConfigFile}
	for name, value := range line {
		if value == "" {
			line[name] = nil
		}
	}
	c.talk("%s", devWarning(at))
	encoder := json.NewEncoder(c.out)
	encoder.SetEscapeHTML(false)
	_ = encoder.Encode(line)
}

func (c *cli) confirmDev(ctx context.Context, f dev.Findings, yes bool) error {
	contents := "will be created"
	if f.Exists {
		contents = fmt.Sprintf("rows: %s (new: %s, scheduled: %s, failed: %s, dead: %s)", ops.CountText(f.Rows), ops.CountText(f.New), ops.CountText(f.Scheduled), ops.CountText(f.Failed), ops.CountText(f.Dead))
	}
	c.talk("%s\n\n  Database  %s\n  Outbox    %s, %s\n\n"+
		"postrider dev marks this table's events as sent to a throwaway broker, so no real Kafka will get them.\n"+
		"It cannot see other publishers at work, or relays behind a pooler.\n",
		printable(f.Reason), printable(f.Database), printable(f.Table), contents)
	switch {
	case f.Named && !isTerminal(c.in):
		return diagnosis.Usage.New("dev", "this table may belong to a real relay, so only an answer at a terminal can confirm it").
			Say("use a development database, or omit --database-url\nif this database is only for development, start postrider dev once at a terminal; this directory remembers the answer")
	case yes && !f.Named:
		return nil
	case !isTerminal(c.in):
		return diagnosis.Usage.New("dev", "confirmation required, but stdin is not a terminal").Say("if this database is only for development, answer once with --yes; this directory remembers it")
	}
	return c.confirm(ctx, "use this database for development")
}
