package e2e

import (
	"bytes"
	"context"
	"crypto/rand"
	"database/sql"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/goccy/go-yaml"
	"github.com/stretchr/testify/require"

	"github.com/postrider/postrider/relay/internal/tests/testdb"
	"github.com/postrider/postrider/relay/internal/tests/tier"
)

// patroni is a rig on a cluster of its own, which the relay and the writers reach through HAProxy.
type patroni struct {
	*rig
	apis map[string]string // by node
}

// newPatroni runs Debian's PostgreSQL, or the given release.
func newPatroni(t *testing.T, release string) *patroni {
	t.Helper()
	address(t, onPostgres)
	if os.Geteuid() != 0 {
		t.Skip("dev/servers needs root")
	}
	if _, err := exec.LookPath("micromamba"); err != nil && release != "" {
		t.Skip("PostgreSQL " + release + " needs micromamba")
	}
	instance := "patroni-" + strings.ToLower(rand.Text()[:8])
	servers := func(command string) string {
		cmd := exec.Command(checkout+"/dev/servers", command, "patroni")
		cmd.Env = append(os.Environ(), "POSTRIDER_DEV_INSTANCE="+instance, "POSTRIDER_DEV_PORT_OFFSET=", "POSTRIDER_DEV_PATRONI_POSTGRES="+release)
		out, err := cmd.CombinedOutput()
		require.NoError(t, err, "%s", out)
		return string(out)
	}
	t.Cleanup(func() {
		servers("kill")
		servers("wipe")
		require.NoError(t, os.RemoveAll(filepath.Join(devDir(), "instances", instance)))
	})
	servers("up")
	urls := regexp.MustCompile(`[a-z]+://[^\s']+`).FindAllString(servers("env"), -1)
	require.Len(t, urls, 3)
	return &patroni{newRigAt(t, onPostgres, urls[0]), map[string]string{"a": urls[1], "b": urls[2]}}
}

func (r *patroni) call(node, method, path string, body any) (status int, text string) {
	r.t.Helper()
	payload, _ := json.Marshal(body)
	req, _ := http.NewRequestWithContext(r.t.Context(), method, r.apis[node]+path, bytes.NewReader(payload))
	res, err := http.DefaultClient.Do(req)
	require.NoError(r.t, err)
	defer res.Body.Close()
	answer, _ := io.ReadAll(res.Body)
	return res.StatusCode, string(answer)
}

// roles waits for a primary and its synchronous standby.
func (r *patroni) roles() (primary, standby string) {
	r.t.Helper()
	r.await("a primary and a synchronous standby", func() bool {
		for primary, standby = range map[string]string{"a": "b", "b": "a"} {
			leads, _ := r.call(primary, http.MethodGet, "/primary", nil)
			if follows, _ := r.call(standby, http.MethodGet, "/sync", nil); leads == http.StatusOK && follows == http.StatusOK {
				return true
			}
		}
		return false
	})
	return primary, standby
}

func (r *patroni) order(node, method, path string, body any) {
	r.t.Helper()
	status, text := r.call(node, method, path, body)
	require.Equal(r.t, http.StatusOK, status, text)
}

// writeThroughOutages keeps writing, as a service would, until stop is called.
func (r *patroni) writeThroughOutages() (stop func()) {
	stopping, cancel := context.WithCancel(r.t.Context())
	var writers sync.WaitGroup
	for key := range 3 {
		writers.Go(func() {
			for n := 0; stopping.Err() == nil; n++ {
				_ = writeEvent(r.t.Context(), r.db, fmt.Sprint("w", key, "-", n), fmt.Sprint("k", key)) // The table says what was committed.
				time.Sleep(20 * time.Millisecond)
			}
		})
	}
	return func() { cancel(); writers.Wait() }
}

// awaitProgress waits until the relay has published events that were written after the call.
func (r *patroni) awaitProgress() {
	r.t.Helper()
	var id string
	r.await("a commit", func() bool {
		id = rand.Text() // An attempt that reports a failure may have committed.
		return writeEvent(r.t.Context(), r.db, id, "progress") == nil
	})
	r.await("the event after the outage", func() bool {
		ids := r.published()["progress"]
		return len(ids) > 0 && ids[len(ids)-1] == id
	})
}

// followAdvice gives Patroni the entry that doctor prints.
func (r *patroni) followAdvice(p *process) {
	advice := regexp.MustCompile(`ignore_slots: \[.*\]`)
	p.awaitLog("Patroni manages this server")
	printed := advice.FindStringSubmatch(r.doctorText())
	require.NotNil(r.t, printed)
	var patch map[string]any
	require.NoError(r.t, yaml.Unmarshal([]byte(printed[0]), &patch))

	r.exec("CREATE ROLE reader LOGIN; GRANT SELECT ON ALL TABLES IN SCHEMA public TO reader")
	require.Contains(r.t, r.doctorText("--set", "database.url="+strings.Replace(r.url, "postgres@", "reader@", 1)), printed[0], "an ordinary role is told too")

	primary, _ := r.roles()
	r.order(primary, http.MethodPatch, "/config", patch)
	r.await("doctor to see the entry", func() bool { return !strings.Contains(r.doctorText(), "ignore_slots") })
}

func (r *patroni) doctorText(args ...string) string {
	p := r.start(append([]string{"doctor"}, args...)...)
	p.wait()
	return p.stdout.String()
}

func TestPatroni_PublishesEachEventOnceThroughARestartAndSwitchovers(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	for _, c := range []struct {
		mode, release string
		switchovers   int
	}{{"poll", "", 2}, {"tail", "", 2}, {"log-only", "", 0}, {"log-only", "17", 2}} { // Before 17, a standby has no copy of the slot.
		t.Run(c.mode+c.release, func(t *testing.T) {
			t.Parallel()
			r := newPatroni(t, c.release)
			r.useMode(c.mode)
			r.ownTable()
			p := r.startRelaying(c.mode)
			if c.mode == "log-only" && c.release == "" {
				r.followAdvice(p)
			}
			stop := r.writeThroughOutages()
			defer stop()
			r.awaitProgress()

			primary, _ := r.roles()
			r.order(primary, http.MethodPost, "/restart", struct{}{})
			r.awaitProgress()
			for n := range c.switchovers {
				primary, standby := r.roles()
				if c.mode == "log-only" {
					if n > 0 {
						r.dropStaleSlot(primary, standby)
					}
					r.awaitSlotCopyOn(r.database(standby))
				}
				r.order(primary, http.MethodPost, "/switchover", map[string]string{"leader": primary, "candidate": standby})
				r.awaitProgress()
			}
			stop()
			r.awaitPublished()
			require.Zero(t, p.stop())
		})
	}
}

// dropStaleSlot runs what doctor prints for a former primary, whether or not it can inspect that server.
func (r *patroni) dropStaleSlot(primary, standby string) {
	statement := regexp.MustCompile(`SELECT pg_drop_replication_slot.*recovery\(\)`).FindString(r.doctorText())
	require.NotEmpty(r.t, statement)
	inspected := r.doctorText("--set", "database.url=postgres://postgres@"+r.host(primary)+","+r.host(standby)+"/postgres?sslmode=disable")
	require.Contains(r.t, inspected, "from when it was the primary")
	require.Contains(r.t, inspected, statement)
	r.exec(statement) // By mistake on the primary, it must do no harm.
	_, err := r.database(standby).Exec(statement)
	require.NoError(r.t, err)
}

// host is the address of a node's database, whose port precedes that of its API.
func (r *patroni) host(node string) string {
	port, err := strconv.Atoi(strings.TrimPrefix(r.apis[node], "http://127.0.0.1:"))
	require.NoError(r.t, err)
	return fmt.Sprint("127.0.0.1:", port-1)
}

func (r *patroni) database(node string) *sql.DB {
	return testdb.Open(r.t, "postgres://postgres@"+r.host(node)+"/postgres?sslmode=disable")
}
