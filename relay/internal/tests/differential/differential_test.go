package differential

import (
	"context"
	"crypto/rand"
	"database/sql"
	"fmt"
	"hash/crc32"
	"maps"
	mathrand "math/rand/v2"
	"net/url"
	"slices"
	"strings"
	"testing"
	"time"

	_ "github.com/jackc/pgx/v5/stdlib"
	"github.com/stretchr/testify/require"

	"github.com/postrider/postrider/relay/internal/config"
	"github.com/postrider/postrider/relay/internal/event"
	"github.com/postrider/postrider/relay/internal/retention/archive"
	"github.com/postrider/postrider/relay/internal/source/cdc"
	"github.com/postrider/postrider/relay/internal/store"
	"github.com/postrider/postrider/relay/internal/tests/testdb"
	"github.com/postrider/postrider/relay/internal/tests/tier"
)

// encodings holds text that each can store. 0x81 is no character in WIN1252, and SQL_ASCII has no encoding at all.
var encodings = map[string][]string{
	"UTF8":      {"'😀é'"},
	"LATIN1":    {"'é'"},
	"WIN1252":   {"'€é'", `convert_from('\x6381e9', 'WIN1252')`},
	"EUC_JP":    {"'注文ｱ丂≒'", `convert_from('\x63a9a1b0a1', 'EUC_JP')`},
	"EUC_KR":    {"'주문'", `convert_from('\x63c9a1', 'EUC_KR')`},
	"SQL_ASCII": {"'é'", `convert_from('\x63e9', 'SQL_ASCII')`},
}

func TestPollingAndTheLogReadTheSameEvents(t *testing.T) {
	for _, c := range []struct {
		server, encoding string
		tables           int // in the wide tier
	}{
		{"postgres", "UTF8", 8}, {"postgres", "WIN1252", 3}, {"postgres", "SQL_ASCII", 3}, {"postgres", "EUC_JP", 2},
		{"postgres", "EUC_KR", 0}, {"postgres", "LATIN1", 0}, {"postgres_newest", "UTF8", 0},
		{"mysql", "", 8}, {"mariadb", "", 8},
	} {
		t.Run(c.server+"/"+c.encoding, func(t *testing.T) {
			if c.tables == 0 {
				tier.Full(t)
			}
			t.Parallel()
			db := newDatabase(t, c.server, c.encoding)
			d := &drawer{mathrand.New(mathrand.NewPCG(tier.Seed(t), uint64(crc32.ChecksumIEEE([]byte(t.Name()))))), map[*kind][]int{}}
			for i := range tier.Pick(c.tables, 60) {
				table := d.table(fmt.Sprint("outbox", i), db.pools)
				table.settings["outbox.time_zone"] = []string{"", "", "UTC", "Etc/GMT-9"}[d.IntN(4)]
				defaults := d.some(db.defaults)
				t.Run(fmt.Sprint(i), func(t *testing.T) { db.compare(t, table, defaults) })
			}
		})
	}
}

type database struct {
	name     string
	url      *url.URL
	pools    pools
	defaults []string
}

func connect(t *testing.T, u *url.URL) *sql.DB {
	driver, dsn := "pgx", u.String()+"&client_encoding=UTF8&standard_conforming_strings=on"
	if u.Scheme != "postgres" {
		driver, dsn = "mysql", testdb.MySQL(u).FormatDSN()
	}
	db, err := sql.Open(driver, dsn)
	require.NoError(t, err)
	db.SetMaxOpenConns(1) // settings last
	t.Cleanup(func() { db.Close() })
	return db
}

func exec(t *testing.T, db *sql.DB, statements ...string) {
	t.Helper()
	for _, statement := range statements {
		_, err := db.Exec(statement)
		require.NoError(t, err, statement)
	}
}

func newDatabase(t *testing.T, server, encoding string) *database {
	address := testdb.Address(t, "POSTRIDER_TEST_"+strings.ToUpper(server))
	d := &database{name: "differential_" + strings.ToLower(rand.Text()[:12])}
	if strings.HasPrefix(address, "postgres:") {
		d.url = testdb.Create(t, address, d.name, "TEMPLATE template0 LOCALE 'C' ENCODING '"+encoding+"'")
		exec(t, connect(t, d.url), postgresTypes)
		d.pools, d.defaults = postgresPools(encodings[encoding]), postgresDefaults
		return d
	}
	d.url = testdb.Create(t, address, d.name, "CHARACTER SET utf8mb4")
	_, err := connect(t, d.url).Exec("DO STRING_TO_VECTOR('[1]')")
	d.pools = mysqlPools(d.url.Scheme == "mariadb", err == nil)
	return d
}

func (d *database) compare(t *testing.T, table table, defaults []string) {
	ctx, cancel := context.WithTimeout(t.Context(), 3*time.Minute)
	defer cancel()
	writer := connect(t, d.url)
	if d.defaults != nil {
		exec(t, writer, "ALTER DATABASE "+d.name+" RESET ALL")
	}
	for _, setting := range defaults {
		exec(t, writer, "ALTER DATABASE "+d.name+" SET "+setting)
	}
	t.Logf("%s\ndefaults: %v; time zone: %s", table.statements[0], defaults, table.settings["outbox.time_zone"])
	exec(t, writer, table.statements[:table.create]...)

	maps.Copy(table.settings, map[string]string{"database.url": d.url.String(), "topic": "events", "relay.claim": "single", "outbox.name": table.settings["outbox.table"]})
	var flags []config.Flag
	for key, value := range table.settings {
		flags = append(flags, config.Flag{Key: key, Value: value})
	}
	cfg, err := config.Load(config.Options{Flags: flags})
	require.NoError(t, err)

	log, err := store.ChangeLog(ctx, store.NewTarget(&cfg.Config), nil)
	require.NoError(t, err)
	defer log.Close()
	start, err := log.Init(ctx, nil)
	require.NoError(t, err)
	defer log.Drop(ctx)
	exec(t, writer, table.statements[table.create:]...)

	polled := poll(ctx, t, &cfg.Config)
	require.Len(t, polled, rowsPerTable)
	var snapshot, streamed []string
	require.NoError(t, log.PreviewSnapshot(ctx, func(e *event.Event) error {
		snapshot = append(snapshot, describe(e))
		return nil
	}))
	stream, err := log.Open(ctx, start)
	require.NoError(t, err)
	defer stream.Close()
	for batch := (cdc.Batch{}); !batch.CaughtUp; {
		batch, err = stream.Next(ctx, 100, 1<<20)
		require.NoError(t, err)
		for _, c := range batch.Changes {
			streamed = append(streamed, describe(c.Event))
		}
	}
	requireSame(t, polled, streamed, "streamed")
	requireSame(t, polled, snapshot, "in the snapshot")
	requireSame(t, polled, archived(ctx, t, &cfg.Config), "archived")
}

func archived(ctx context.Context, t *testing.T, cfg *config.Config) (events []string) {
	opened, err := store.Open(ctx, store.NewTarget(cfg), store.Read)
	require.NoError(t, err)
	defer opened.Close()
	table, dir := opened.Queue().SQL(), t.TempDir()
	_, err = archive.Save(ctx, table, dir, "TRUE", nil)
	require.NoError(t, err)
	files, err := archive.Files([]string{dir})
	require.NoError(t, err)
	require.NoError(t, files[0].Events(ctx, table, func(row *event.EventRow) error {
		events = append(events, describe(&row.Event))
		return nil
	}))
	return events
}

func requireSame(t *testing.T, polled, other []string, how string) {
	t.Helper()
	only := func(these, notThose []string) (left []string) {
		for _, event := range these {
			if !slices.Contains(notThose, event) {
				left = append(left, event)
			}
		}
		slices.Sort(left)
		return left
	}
	if a, b := only(polled, other), only(other, polled); len(a)+len(b) > 0 || len(polled) != len(other) {
		t.Fatalf("only polled:\n%s\nonly %s:\n%s", strings.Join(a[:min(len(a), 2)], "\n"), how, strings.Join(b[:min(len(b), 2)], "\n"))
	}
}

func poll(ctx context.Context, t *testing.T, cfg *config.Config) (events []string) {
	opened, err := store.Open(ctx, store.NewTarget(cfg), store.Repair)
	require.NoError(t, err)
	store := opened.Queue()
	defer store.Close()
	_, err = store.Acquire(ctx, nil)
	require.NoError(t, err)
	for request := (event.Fetch{Limit: 100, MaxBytes: 1 << 30}); len(events) < rowsPerTable; {
		got, err := store.Fetch(ctx, request)
		require.NoError(t, err)
		for _, e := range got.Events {
			events, request.Busy = append(events, describe(e)), append(request.Busy, e.Row)
		}
	}
	listed, err := store.List(ctx, event.Filter{Limit: 100})
	require.NoError(t, err)
	require.Len(t, listed, rowsPerTable)
	return events
}

// describe covers everything that a record is made from.
func describe(e *event.Event) string {
	key, payload := "none", "none"
	if e.Key != nil {
		key = fmt.Sprintf("%q", *e.Key)
	}
	if e.Payload != nil {
		payload = fmt.Sprintf("%.30q/%08x", e.Payload, crc32.ChecksumIEEE(e.Payload))
	}
	return fmt.Sprintf("id %q, aggregate %q %q, type %q, topic %q, key %s, payload %s, headers %q, created %s, malformed %t",
		e.ID, e.AggregateType, e.AggregateID, e.Type, e.Topic, key, payload, e.Headers, e.CreatedAt.Format(time.RFC3339Nano), e.Malformed != nil)
}
