package e2e

import (
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/postrider/postrider/relay/internal/retention/archive"
	"github.com/postrider/postrider/relay/internal/tests/tier"
)

// archivable selects archive mode and writes n expired rows, and a recent one that pruning keeps.
func (r *rig) archivable(n int) {
	r.set("retention.mode", "archive")
	r.set("retention.archive_dir", filepath.Join(r.dir, "archive"))
	r.set("retention.sent", "1d")
	r.insert(n+1, n+1)
	r.exec("UPDATE " + r.table + " SET status = 'SENT', created_at = '2020-01-02 03:04:05.123456', sent_at = '2020-01-02 03:04:06.000001'")
	r.exec(fmt.Sprintf("UPDATE %s SET sent_at = CURRENT_TIMESTAMP WHERE event_id = 'e%d'", r.table, n+1))
}

func (r *rig) archiveFiles() []string {
	files, err := filepath.Glob(filepath.Join(r.dir, "archive/*/*.jsonl.gz"))
	require.NoError(r.t, err)
	return files
}

func (r *rig) restoreArchive(wantCode int, flags ...string) (res archive.Result) {
	r.t.Helper()
	out, _, code := r.run(append([]string{"archive", "restore", "archive", "-o", "json"}, flags...)...)
	require.Equal(r.t, wantCode, code, out)
	require.NoError(r.t, json.Unmarshal([]byte(out), &res))
	return res
}

// allValues reads the table with the driver's own types. The parameter selects MySQL's exact binary protocol.
func (r *rig) allValues() (all [][]any) {
	param := "?"
	if r.isPostgres() {
		param = "$1"
	}
	rows, err := r.db.Query("SELECT * FROM "+r.table+" WHERE 1 = "+param+" ORDER BY id", 1)
	require.NoError(r.t, err)
	defer rows.Close()
	columns, err := rows.Columns()
	require.NoError(r.t, err)
	for rows.Next() {
		row := make([]any, len(columns))
		for i := range row {
			row[i] = new(any)
		}
		require.NoError(r.t, rows.Scan(row...))
		all = append(all, row)
	}
	require.NoError(r.t, rows.Err())
	return all
}

func TestArchiveRestoresOwnTableExactly(t *testing.T) {
	t.Parallel()
	eachDatabase(t, []string{onPostgres, onSQLite}, func(t *testing.T, r *rig) {
		r.ok("schema", "apply", "--payload=bytes")
		r.archivable(450)
		noise := make([]byte, tier.Pick(5000, 5<<20))
		rand.NewChaCha8([32]byte{}).Read(noise)
		for i, payload := range []any{nil, []byte{}, noise, []byte("\\x41 '订单' ?\r\n"), []byte{0}} {
			update := fmt.Sprint("UPDATE outbox_events SET payload = ?, kafka_offset = 9223372036854775807, headers = '{ \"a\":  1.0}' WHERE id = ", i+1)
			if r.isPostgres() {
				update = strings.Replace(update, "?", "$1", 1)
			}
			r.exec(update, payload)
		}
		want := r.allValues()
		r.ok("prune", "--dry-run")
		require.Empty(t, r.archiveFiles())
		r.ok("prune", "--yes")
		for path := r.archiveFiles()[0]; path != r.dir; path = filepath.Dir(path) {
			info, err := os.Stat(path)
			require.NoError(t, err)
			require.Zero(t, info.Mode()&0o077, path)
		}
		require.Equal(t, 450, r.restoreArchive(0, "--dry-run").Restored)
		require.Equal(t, 1, r.count("TRUE"))
		require.Equal(t, 450, r.restoreArchive(0).Restored)
		require.Equal(t, 450, r.restoreArchive(0).Present)
		require.Equal(t, want, r.allValues())
	})
}

func TestArchiveRestoresUnmappedColumns(t *testing.T) {
	t.Parallel()
	eachDatabase(t, []string{onPostgres, onMySQL, onMariaDB, onSQLite}, func(t *testing.T, r *rig) {
		columns := [][2]string{{"DECIMAL(40,9)", "1234567890123456789012345678901.123456789"}, {"DOUBLE PRECISION", "0.30000000000000004"},
			{"FLOAT(20)", "1.2345678"}, {"BOOLEAN", "TRUE"}, {"CHAR(5)", "'ab'"}, {"TEXT", "''"}}
		switch r.server {
		case onSQLite:
			r.table = `"Order Events"`
			r.exec(`CREATE TABLE "Order Events" (id TEXT PRIMARY KEY DEFAULT (hex(randomblob(16))), event_id TEXT NOT NULL UNIQUE, aggregate_type, aggregate_id, event_type,
				payload, headers, status TEXT, retry_count INT, next_retry_at DATETIME, created_at DATETIME, sent_at DATETIME, twice AS (retry_count * 2))`)
			r.set("outbox.preset", "article-postgres")
			r.set("outbox.table", "Order Events")
			columns = append(columns, [][2]string{{"", "1.0"}, {"", "'1'"}, {"", "9e999"}, {"TEXT", "x''"}, {"", "CAST(x'ff0041' AS TEXT)"}}...)
		case onPostgres:
			r.articleTable()
			columns = append(columns, [][2]string{{"TEXT[]", `'{a,NULL,"b c"}'`}, {"TIMESTAMPTZ", "'infinity'"}, {"BIT(3)", "B'101'"}, {"UUID", "gen_random_uuid()"},
				{"INTERVAL", "'-1 mon 2 s'"}, {"JSONB", "'null'"}, {"BIGINT GENERATED ALWAYS AS (id * 2) STORED", "DEFAULT"}}...)
		default:
			r.articleTable()
			r.exec("ALTER TABLE outbox_event MODIFY id BIGINT UNSIGNED AUTO_INCREMENT, AUTO_INCREMENT = 18446744073709550000")
			r.set("outbox.time_zone", "Asia/Shanghai")
			columns = append(columns, [][2]string{{"TIMESTAMP(6) NULL", "'2021-10-31 01:30:00.000001'"}, {"BIT(9)", "257"}, {"BINARY(4)", "x'ff'"},
				{"TEXT CHARACTER SET latin1", "'é'"}, {"ENUM('2', '1')", "'1'"}, {"POINT", "POINT(1, 2)"}, {"INT AS (retry_count * 2)", "DEFAULT"}}...)
		}
		r.archivable(3)
		for i, c := range columns {
			r.exec(fmt.Sprintf("ALTER TABLE %s ADD extra%d %s", r.table, i, c[0]))
			r.exec(fmt.Sprintf("UPDATE %s SET extra%d = %s WHERE event_id = 'e2'", r.table, i, c[1]))
		}
		want := r.allValues()
		r.ok("prune", "--yes")
		require.Equal(t, 3, r.restoreArchive(0).Restored)
		require.Equal(t, 3, r.restoreArchive(0).Present)
		require.Equal(t, want, r.allValues())
		require.Equal(t, 1, r.count("event_id = 'e1' AND created_at = (SELECT created_at FROM "+r.table+" WHERE event_id = 'e4')"))

		r.exec("ALTER TABLE " + r.table + " DROP COLUMN extra0")
		require.Contains(t, r.restoreArchive(1).Problems[0].Reason, `no column "extra0"`)
	})
}

func TestArchiveRestoreReportsWhatItSkips(t *testing.T) {
	t.Parallel()
	eachDatabase(t, []string{onSQLite}, func(t *testing.T, r *rig) {
		r.ownTable()
		r.archivable(5)
		r.set("retention.dead", "1d")
		r.exec(`UPDATE outbox_events SET status = 'DEAD', last_error = 'discarded: test', sent_at = NULL,
			updated_at = created_at, next_retry_at = '9999-01-01' WHERE id = 3`)
		r.ok("prune", "--yes")
		file, err := os.ReadFile(r.archiveFiles()[0])
		require.NoError(t, err)
		require.NoError(t, os.WriteFile(filepath.Join(r.dir, "cut.jsonl.gz"), file[:len(file)-1], 0o600))
		out, _, code := r.run("archive", "restore", "cut.jsonl.gz")
		require.Equal(t, 1, code)
		require.Contains(t, out, "cut.jsonl.gz: damaged")
		require.Equal(t, 1, r.count("TRUE"))

		res := r.restoreArchive(1, "cut.jsonl.gz")
		require.Equal(t, []int{4, 1, 1}, []int{res.Restored, res.SkippedDead, res.SkippedFiles})
		require.Equal(t, 1, r.restoreArchive(0, "--include-dead").RestoredDead)
		require.Equal(t, 1, r.count("status = 'SENT' AND sent_at IS NULL AND next_retry_at IS NULL AND last_error = 'discarded: test'"))

		r.exec("DELETE FROM outbox_events WHERE id IN (2, 4)")
		r.exec("UPDATE outbox_events SET event_id = 'e2' WHERE id = 1")
		res = r.restoreArchive(5)
		require.Equal(t, []int{1, 2, 2}, []int{res.Restored, res.Present, res.Collisions})
		require.Contains(t, res.Problems[0].Reason, "different event")
		require.Contains(t, res.Problems[1].Reason, "belongs to row 1")
	})
}

func TestArchiveRestoredRowsAreNotPublished(t *testing.T) {
	t.Parallel()
	eachDatabase(t, []string{onPostgres}, func(t *testing.T, source *rig) {
		source.ownTable()
		source.archivable(50)
		source.exec("DELETE FROM outbox_events WHERE id < 10")
		pruner := source.start("run")
		source.awaitCount("TRUE", 1)
		pruner.stop()

		r := newRig(t, source.server)
		r.ownTable()
		require.NoError(t, os.Symlink(filepath.Join(source.dir, "archive"), filepath.Join(r.dir, "archive")))
		r.start("run")
		r.written = 100
		r.insert(1, 1)
		r.awaitCount("status = 'SENT'", 1)
		require.Equal(t, 41, r.restoreArchive(0).Restored)
		r.insert(1, 1)
		r.awaitCount("status = 'SENT'", 43)
		require.Equal(t, 1, r.count("id > 50"), "new ids follow the restored ones")
		require.Equal(t, map[string][]string{"k0": {"e101", "e102"}}, r.published())
	})
}

func TestArchiveSurvivesWriteErrorsAndKills(t *testing.T) {
	t.Parallel()
	eachDatabase(t, []string{onPostgres}, func(t *testing.T, r *rig) {
		r.ownTable()
		kills := tier.Pick(4, 15)
		r.archivable(200 * kills)
		want := r.allValues()

		// A file size limit fails a write partway, as a full disk does. It would also stop SQLite from opening.
		if r.server != onSQLite {
			path, err := current()
			require.NoError(t, err)
			p := r.startBinary(func() (string, error) { return "sh", nil }, "-c", `ulimit -f 1; exec "$0" prune --yes`, path)
			require.Equal(t, 1, p.wait())
			require.Contains(t, p.stderr.String(), "rows were kept")
			require.Equal(t, len(want), r.count("TRUE"))
			require.Empty(t, r.archiveFiles())
		}

		r.set("retention.batch", "10")
		for i := range kills {
			// Kill alternately during a write, and between the rename and the delete.
			pattern := filepath.Join(r.dir, "archive", []string{".tmp/*", "*/*.gz"}[i%2])
			before, _ := filepath.Glob(pattern)
			p := r.start("prune", "--yes", "--timeout", waitLimit.String())
			for running := true; running; {
				select {
				case <-p.Done:
					running = false
				default:
					if now, _ := filepath.Glob(pattern); len(now) > len(before) {
						p.Kill()
					}
				}
			}
		}
		r.set("retention.batch", "500")
		r.await("the killed process's lock to be released", func() bool { _, _, code := r.run("prune", "--yes"); return code == 0 })
		require.Equal(t, len(want)-1, r.restoreArchive(0).Restored)
		require.Equal(t, want, r.allValues())
	})
}

func TestArchiveRestoreSkipsIDsWithoutPartition(t *testing.T) {
	t.Parallel()
	eachDatabase(t, []string{onPostgres}, func(t *testing.T, source *rig) {
		if source.server == onSQLite {
			t.Skip("SQLite has no partitions")
		}
		source.ownTable()
		source.archivable(3)
		source.ok("prune", "--yes")
		if source.isPostgres() {
			source.exec("ALTER TABLE outbox_events ALTER id RESTART WITH 700000000001")
		} else {
			source.exec("ALTER TABLE outbox_events AUTO_INCREMENT = 700000000001")
		}
		source.archivable(3)
		source.ok("prune", "--yes")

		r := newRig(t, source.server)
		r.ok("schema", "apply", "--partitioned")
		require.NoError(t, os.Symlink(filepath.Join(source.dir, "archive"), filepath.Join(r.dir, "archive")))
		for _, flags := range [][]string{{"--dry-run"}, nil} {
			result := r.restoreArchive(1, flags...)
			require.Equal(t, 3, result.Restored)
			require.Contains(t, result.Problems[0].Reason, "no partition for id 7")
		}
		r.written = 100
		r.insert(1, 1) // writers must still get ids that have a partition
	})
}
