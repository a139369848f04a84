package console

import (
	"context"
	"database/sql"
	"encoding/json"
	"log/slog"
	"maps"
	"net/http"
	"net/http/httptest"
	"net/url"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/postrider/postrider/outbox"
	"github.com/postrider/postrider/relay/internal/config"
	"github.com/postrider/postrider/relay/internal/console/access"
	"github.com/postrider/postrider/relay/internal/event"
	"github.com/postrider/postrider/relay/internal/observe/condition"
	"github.com/postrider/postrider/relay/internal/ops"
	"github.com/postrider/postrider/relay/internal/ops/overview"
	"github.com/postrider/postrider/relay/internal/source/sqlite"
	"github.com/postrider/postrider/relay/internal/source/table"
	"github.com/postrider/postrider/relay/internal/store"
	"github.com/postrider/postrider/schema"
)

func init() { ops.MinTimeLimit = 2 * time.Minute }

// fixture is a console over a SQLite outbox, without a relay or Kafka.
type fixture struct {
	t      *testing.T
	db     *sql.DB
	store  *table.Store
	server *Server
	relay  condition.Condition
	role   Role        // of the user "alice", who sends the requests
	header http.Header // added to each request
	down   error       // if set, the backend cannot be opened
}

func newFixture(t *testing.T, configure ...func(*Options)) *fixture {
	t.Helper()
	f := &fixture{t: t, role: Operator, header: http.Header{}}
	path := filepath.Join(t.TempDir(), "outbox.db")
	loaded, err := config.Load(config.Options{Hostname: "relay-1", Environ: []string{"POSTRIDER_DATABASE_URL=sqlite:" + path}})
	f.must(err)
	f.db, err = sql.Open("sqlite", "file:"+path+"?_pragma=busy_timeout(60000)&_pragma=synchronous(OFF)&_pragma=journal_mode(WAL)")
	f.must(err)
	t.Cleanup(func() { _ = f.db.Close() })
	_, err = schema.Apply(t.Context(), f.db, outbox.SQLite, schema.Outbox)
	f.must(err)

	o := Options{Config: store.NewTarget(&loaded.Config), Log: slog.New(slog.NewTextHandler(t.Output(), nil))}
	o.Backend = func(context.Context) (*Backend, error) {
		return &Backend{Store: store.Marked(o.Config, f.store)}, f.down
	}
	for _, change := range configure {
		change(&o)
	}
	o.Config = store.NewTarget(&o.Config.Config) // A change may have named the brokers.
	cfg := o.Config
	f.store, err = table.Open(t.Context(), sqlite.TableAccess, event.StoreOptions{URL: cfg.StoreURL(), Name: cfg.Outbox.Name, Relay: cfg.Relay.Name,
		Table: cfg.Table(), Claim: cfg.Relay.Claim, Lanes: int32(cfg.Relay.Lanes), OnDead: cfg.Relay.Retry.OnDead, ClaimTimeout: cfg.Relay.ClaimTimeout})
	f.must(err)
	t.Cleanup(func() { _ = f.store.Close() })
	o.Access, err = access.New(&cfg.Config, o.Log)
	f.must(err)
	o.Overview = overview.New(overview.Options{
		Config: cfg, Traffic: overview.NewTraffic(),
		Relay:   func() condition.Condition { return f.relay },
		Store:   func(context.Context) (store.Queue, error) { return f.store, nil },
		Connect: func(context.Context) (*sql.DB, error) { return sql.Open("sqlite", "file:"+path) },
	})
	t.Cleanup(o.Overview.Close)
	f.server = New(o)
	return f
}

func (f *fixture) must(err error) {
	f.t.Helper()
	if err != nil {
		f.t.Fatal(err)
	}
}

func (f *fixture) exec(query string, args ...any) {
	f.t.Helper()
	_, err := f.db.ExecContext(f.t.Context(), query, args...)
	f.must(err)
}

type columns map[string]any

// insert adds an outbox row, with defaults for the columns not in set.
func (f *fixture) insert(id string, set columns) {
	f.t.Helper()
	row := columns{"event_id": id, "aggregate_type": "order", "aggregate_id": id, "event_type": "OrderCreated", "payload": []byte(`{"total":42}`)}
	if set["status"] == "FAILED" || set["status"] == "DEAD" {
		row["next_retry_at"] = "2999-01-01T00:00:00.000Z"
	}
	maps.Copy(row, set)
	var names []string
	var values []any
	for name, value := range row {
		names, values = append(names, name), append(values, value)
	}
	f.exec("INSERT INTO outbox_events ("+strings.Join(names, ",")+") VALUES (?"+strings.Repeat(",?", len(names)-1)+")", values...)
}

func (f *fixture) get(path string) response { return f.do(http.MethodGet, path, "", "") }

func (f *fixture) post(path string, form url.Values) response {
	return f.do(http.MethodPost, path, "application/x-www-form-urlencoded", form.Encode())
}

func (f *fixture) postJSON(path, body string) response {
	return f.do(http.MethodPost, path, "application/json", body)
}

func (f *fixture) do(method, path, contentType, body string) response {
	ctx := withIdentity(f.t.Context(), Identity{Name: "alice", Role: f.role})
	r := httptest.NewRequestWithContext(ctx, method, "http://localhost"+path, strings.NewReader(body))
	r.Header.Set("Content-Type", contentType)
	maps.Copy(r.Header, f.header)
	w := httptest.NewRecorder()
	f.server.mux.ServeHTTP(w, r) // past authentication, which access_test.go covers
	return response{w, f.t}
}

type response struct {
	*httptest.ResponseRecorder
	t *testing.T
}

// want checks the status and that the body contains each text.
func (r response) want(status int, texts ...string) response {
	r.t.Helper()
	if r.Code != status {
		r.t.Fatalf("status %d, want %d:\n%s", r.Code, status, r.Body)
	}
	for _, text := range texts {
		if !strings.Contains(r.Body.String(), text) {
			r.t.Fatalf("body lacks %q:\n%s", text, r.Body)
		}
	}
	return r
}

// without checks that the body contains none of the texts.
func (r response) without(texts ...string) response {
	r.t.Helper()
	for _, text := range texts {
		if strings.Contains(r.Body.String(), text) {
			r.t.Fatalf("body contains %q:\n%s", text, r.Body)
		}
	}
	return r
}

func (r response) decode(into any) {
	r.t.Helper()
	if err := json.Unmarshal(r.Body.Bytes(), into); err != nil {
		r.t.Fatalf("%v:\n%s", err, r.Body)
	}
}
