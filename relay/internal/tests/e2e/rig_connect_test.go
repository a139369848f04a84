package e2e

import (
	"bytes"
	"context"
	"encoding/json"
	"io"
	"maps"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"sync"

	"github.com/stretchr/testify/require"
)

// connectMu serializes requests: a standalone worker can deadlock if one connector is resumed while another is deleted.
var connectMu sync.Mutex

// connect calls Kafka Connect's REST API for the rig's connector.
func (r *rig) connect(method, path string, body []byte) string {
	r.t.Helper()
	connectMu.Lock()
	defer connectMu.Unlock()
	req, err := http.NewRequest(method, address(r.t, "connect")+"/connectors/"+r.name+path, bytes.NewReader(body))
	require.NoError(r.t, err)
	req.Header.Set("Content-Type", "application/json")
	resp, err := (&http.Client{Timeout: waitLimit}).Do(req)
	require.NoError(r.t, err)
	defer resp.Body.Close()
	text, err := io.ReadAll(resp.Body)
	require.NoError(r.t, err)
	require.Less(r.t, resp.StatusCode, 300, "%s", text)
	return string(text)
}

// startConnector runs what connect-config prints, with overrides, of which an empty one removes its setting. It returns once it is reading the log.
func (r *rig) startConnector(overrides map[string]string) {
	r.t.Helper()
	var connector struct{ Config map[string]string }
	require.NoError(r.t, json.Unmarshal([]byte(r.ok("connect-config")), &connector))
	maps.Copy(connector.Config, overrides)
	maps.DeleteFunc(connector.Config, func(_, value string) bool { return value == "" })
	if !r.isPostgres() {
		connector.Config["snapshot.locking.mode"] = "none" // the global read lock would stall other tests
	}
	body, err := json.Marshal(connector.Config)
	require.NoError(r.t, err)
	r.connect("PUT", "/config", body)
	r.t.Cleanup(func() {
		r.connect("DELETE", "", nil)
		r.admin.DeleteTopics(context.Background(), r.name+".schema-history")
		if r.isPostgres() {
			r.await("the slots to be dropped", func() bool {
				_, err := r.db.Exec("SELECT pg_drop_replication_slot(slot_name) FROM pg_replication_slots WHERE database = current_database()")
				return err == nil
			})
		}
	})
	r.awaitConnector("the connector's starting position", func() (started bool) {
		if r.isPostgres() {
			require.NoError(r.t, r.db.QueryRow(`SELECT EXISTS (SELECT FROM pg_replication_slots JOIN pg_stat_replication ON pid = active_pid
				WHERE database = current_database() AND state IN ('catchup', 'streaming'))`).Scan(&started))
			return started
		}
		// The schema history is written after the binlog position is taken.
		ends, _ := r.admin.ListEndOffsets(r.t.Context(), r.name+".schema-history")
		end, _ := ends.Lookup(r.name+".schema-history", 0)
		return end.Offset > 0
	})
}

func (r *rig) awaitConnector(what string, done func() bool) {
	r.t.Helper()
	r.await(what, func() bool {
		require.NotContains(r.t, r.connect("GET", "/status", nil), "FAILED")
		return done()
	})
}

func (r *rig) stopConnector() {
	r.connect("PUT", "/stop", nil)
	r.await("the connector to stop", func() bool {
		status := r.connect("GET", "/status", nil)
		return strings.Contains(status, "STOPPED") && !strings.Contains(status, "RUNNING")
	})
}

// adoptConnector replaces the rig's configuration with a translation of the running connector, and records the
// current log position.
func (r *rig) adoptConnector() {
	r.t.Helper()
	require.NoError(r.t, os.WriteFile(filepath.Join(r.dir, "connector.json"), []byte(r.connect("GET", "", nil)), 0o600))
	r.ok("config", "init", "postrider.yaml", "--from-debezium", "connector.json", "--bootstrap-servers", r.brokers)
	file, err := os.ReadFile(filepath.Join(r.dir, "postrider.yaml"))
	require.NoError(r.t, err)
	require.NotContains(r.t, string(file), "RECORDS WILL DIFFER")
	r.env = []string{"HOME=" + r.dir, "POSTRIDER_CONFIG=postrider.yaml", "POSTRIDER_HTTP_LISTEN=off"}
	r.ok("schema", "apply")
	r.ok("source", "reset", "--yes")
}
