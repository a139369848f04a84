package cascade

import (
	"strings"
	"testing"

	"github.com/postrider/postrider/outbox"
)

var triggerSources = []struct {
	dialect      outbox.Dialect
	source, want string // want is "" if nothing is deleted
}{
	{outbox.Postgres, "-- on delete from a\nINSERT INTO b VALUES ('delete from a', $x$it's a delete from a$x$)", ""},
	{outbox.Postgres, `/* /* nested */ delete from a */ INSERT INTO "delete from a" VALUES (E'\' delete from a')`, ""},
	{outbox.Postgres, "RAISE NOTICE 'delete from %', a; EXECUTE 'INSERT INTO b VALUES (1)';", ""},
	{outbox.Postgres, "PERFORM pg_notify('c', 'delete from a');", ""},
	{outbox.Postgres, "at := now(); note := format('delete from %s', a);", ""},
	{outbox.Postgres, "q := 'DELETE FROM a'; EXECUTE q;", "a"},
	{outbox.Postgres, "PERFORM run($$DELETE FROM a$$);", "a"},
	{outbox.Postgres, "DO $$BEGIN DELETE FROM a; END$$;", "a"},
	{outbox.Postgres, `x := '--\'; y := $$/*$$; DELETE /* all */ FROM "a b"; -- */`, `"a b"`},
	{outbox.Postgres, "IF x # 1 = a$b$ THEN DELETE FROM a; END IF; -- $b$", "a"},
	{outbox.Postgres, "IF OLD.raise THEN DELETE FROM a; END IF;", "a"},
	{outbox.Postgres, "/* DELETE FROM a", "a"},
	{outbox.MySQL, "# delete from a\nINSERT INTO b VALUES (\"delete from a\", 'it's a\ndelete from a', '\\' delete from a')", ""},
	{outbox.Postgres, "IF TG_OP = 'TRUNCATE' THEN RETURN NULL; END IF; TRUNCATE a;", "a"},
	{outbox.Postgres, "MERGE INTO a USING b ON a.id = b.id WHEN MATCHED THEN DELETE;", "a"},
	{outbox.Postgres, "MERGE INTO a USING b ON a.id = b.id WHEN MATCHED THEN UPDATE SET n = 1;", ""},
	{outbox.MySQL, "DELETE LOW_PRIORITY IGNORE a.*, b FROM a JOIN b", "a"},
	{outbox.MySQL, "SET @x = TRUNCATE (1.5, 0)", ""},
	{outbox.MySQL, "SET @x = 1--1; DELETE FROM `a`;", "`a`"},
	{outbox.MySQL, "/*!50000DELETE FROM a */", "a"},
	{outbox.MySQL, "/* it's /* */ DELETE FROM a; /* it's */", "a"},
	{outbox.MySQL, `SET @x = '\'; DELETE FROM a; SET @x = '\';`, "a"},
	{outbox.SQLite, "AFTER INSERT ON o BEGIN /* no delete on o */ DELETE FROM a; END", ""},
	{outbox.SQLite, "AFTER DELETE /**/ ON o BEGIN SELECT [it's]; DELETE FROM a; SELECT [it's]; END", "a"},
}

func TestOnlyExecutableDeletesCount(t *testing.T) {
	for _, c := range triggerSources {
		if got, found := deletedTable(c.dialect, c.source); got != c.want || found != (c.want != "") {
			t.Errorf("%s: %s: got %q, %t; want %q", c.dialect, c.source, got, found, c.want)
		}
	}
}

func FuzzDeletedTable(f *testing.F) {
	for _, c := range triggerSources {
		f.Add(c.source)
	}
	f.Fuzz(func(t *testing.T, text string) {
		comment := "AFTER DELETE ON o -- " + strings.NewReplacer("\n", "", "\r", "").Replace(text) + "\n"
		for _, d := range []outbox.Dialect{outbox.Postgres, outbox.MySQL, outbox.SQLite} {
			if _, found := deletedTable(d, comment); found {
				t.Errorf("%s: a comment counts", d)
			}
			if _, found := deletedTable(d, comment+"DELETE FROM a;"+text); !found {
				t.Errorf("%s: the statement is hidden", d)
			}
		}
	})
}
