package roster

import (
	"database/sql"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/postrider/postrider/relay/internal/config"
)

// tenants is a directory of SQLite files, and its roster.
type tenants struct {
	*Roster
	t   *testing.T
	dir string
}

func newTenants(t *testing.T) tenants {
	dir := filepath.Join(t.TempDir(), "tenants")
	require.NoError(t, os.Mkdir(dir, 0o700))
	text := fmt.Sprintf(`{database.url: "sqlite:%s/main", outboxes: [{discover: {databases: "t%%", except: [temp*, test]}, outbox.name: "${tenant}"}]}`, dir)
	l, err := config.Load(config.Options{File: "-", Stdin: strings.NewReader(text)})
	require.NoError(t, err)
	return tenants{New(&l.Config), t, dir}
}

func (ts tenants) add(name, table string) {
	db, err := sql.Open("sqlite", filepath.Join(ts.dir, name))
	require.NoError(ts.t, err)
	defer db.Close()
	_, err = db.ExecContext(ts.t.Context(), "CREATE TABLE "+table+" (id)")
	require.NoError(ts.t, err)
}

// discover describes each outbox and then each problem.
func (ts tenants) discover() (found []string) {
	ts.Discover(ts.t.Context())
	outboxes, problems := ts.List(true)
	for _, o := range outboxes {
		found = append(found, o.Outbox.Name+map[bool]string{true: " without table"}[o.NoTable]+map[bool]string{true: " vanished"}[o.Vanished])
	}
	for _, p := range problems {
		found = append(found, p.Error())
	}
	return found
}

func TestAFailedOrEmptyDiscoveryKeepsTheTenants(t *testing.T) {
	ts := newTenants(t)
	ts.add("t1", "outbox_events")
	ts.add("t2", "outbox_events")
	ts.add("t3", "orders")
	ts.add("template", "outbox_events")
	ts.add("other", "outbox_events")
	ts.add("t1-outbox_events.relay", "outbox_events")
	require.Equal(t, []string{"t1", "t2", "t3 without table"}, ts.discover())
	require.NoError(t, os.Remove(filepath.Join(ts.dir, "t2")))
	require.Equal(t, []string{"t1", "t3 without table"}, ts.discover())

	require.NoError(t, os.RemoveAll(ts.dir))
	found := ts.discover()
	require.Equal(t, "t1", found[0])
	require.Contains(t, found[2], `discovery of "t%"`)
	require.NoError(t, os.Mkdir(ts.dir, 0o700))
	noMatch := `discovery of "t%" (outboxes[0], line 1): ` + ErrNoMatch.Error()
	require.Equal(t, []string{"t1 vanished", noMatch}, ts.discover())
	outboxes, _ := ts.List(true)
	ts.Forget(outboxes[0])
	require.Equal(t, []string{noMatch}, ts.discover())
}

func TestATenantThatStopsWorkingIsCheckedForItsTable(t *testing.T) {
	ts := newTenants(t)
	ts.add("t1", "outbox_events")
	ts.add("t2", "outbox_events")
	ts.discover()
	require.NoError(t, os.Truncate(filepath.Join(ts.dir, "t2"), 0))
	ts.Works = func(string) bool { return true }
	require.Equal(t, []string{"t1", "t2"}, ts.discover())
	ts.Works = func(string) bool { return false }
	require.Equal(t, []string{"t1", "t2 without table"}, ts.discover())
}

func TestANewTenantCannotTakeTheNameOfAnOlderOne(t *testing.T) {
	ts := newTenants(t)
	ts.add("t_a", "outbox_events")
	ts.discover()
	ts.add("t a", "outbox_events")
	found := ts.discover()
	require.Len(t, found, 2)
	require.Regexp(t, `tenant "t_a" .* and .*tenant "t a" .* have the same name in Kafka; the second is refused`, found[1])
	outboxes, problems := ts.List(false)
	require.Equal(t, problems, outboxes[0].Rivals)
}
