package e2e

import (
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/postrider/postrider/relay/internal/tests/testdb"
	"github.com/postrider/postrider/relay/internal/tests/testport"
	"github.com/postrider/postrider/relay/internal/tests/testprocess"
	"github.com/postrider/postrider/relay/internal/tests/tier"
)

// galeraProvider comes with Debian's mariadb-server.
const galeraProvider = "/usr/lib/galera/libgalera_smm.so"

// startGalera bootstraps a cluster of one node from a data directory, on new ports.
func startGalera(t *testing.T, data, cluster string) (database string, stop func()) {
	port := strconv.Itoa(testport.Reserve(t).Port)
	cmd := exec.Command("mariadbd", "--no-defaults", "--user=root", "--datadir="+data, "--tmpdir="+data, "--socket=mariadbd.sock",
		"--bind-address=127.0.0.1", "--port="+port, "--skip-name-resolve", "--binlog-format=ROW", "--innodb-autoinc-lock-mode=2",
		"--wsrep-on", "--wsrep-provider="+galeraProvider, "--wsrep-cluster-name="+cluster, "--wsrep-cluster-address=gcomm://",
		"--wsrep-node-address=127.0.0.1", "--wsrep-provider-options=gcache.size=8M;gmcast.listen_addr=tcp://"+testport.Reserve(t).String())
	var log testprocess.Output
	cmd.Stderr = &log
	server := testprocess.Start(t, cmd)
	t.Cleanup(func() {
		server.Kill()
		if text := log.String(); t.Failed() {
			t.Log(text[max(0, len(text)-1000):])
		}
	})
	database = "mariadb://root@127.0.0.1:" + port + "/"
	db := testdb.Open(t, database)
	(&rig{t: t}).await("the Galera node", func() bool {
		_, err := db.Exec("CREATE DATABASE IF NOT EXISTS shop")
		return err == nil
	})
	return database + "shop", func() {
		require.NoError(t, server.Signal(syscall.SIGTERM))
		<-server.Done
		require.Zero(t, cmd.ProcessState.ExitCode())
	}
}

// A copy of a node's disk keeps the cluster's id, so only the name tells the two clusters apart.
func TestCopy_OfAGaleraNodeIsRefused(t *testing.T) {
	tier.Full(t)
	if _, err := os.Stat(galeraProvider); err != nil {
		t.Skip(err)
	}
	eachDrill(t, []string{"mariadb", "mariadb from-0.4.0", "mariadb from-0.5.0"}, func(t *testing.T, d *drill) {
		data, snapshot := t.TempDir(), filepath.Join(t.TempDir(), "data")
		require.NoError(t, script(`TMPDIR="$1" mariadb-install-db --no-defaults --datadir="$1" --auth-root-authentication-method=normal --skip-test-db`, data))
		database, stop := startGalera(t, data, "production")
		d.on(newRigAt(t, onMariaDB, database))
		d.relayAndStop()
		stop()
		require.NoError(t, script(`cp -a "$1" "$2"`, data, snapshot))

		database, _ = startGalera(t, data, "production")
		d.rig = d.at(database)
		d.pointAt(ownHost(d))
		require.Equal(t, delivers, d.resume(), "the same cluster at another address")

		database, _ = startGalera(t, snapshot, "staging")
		relay := d.relay()
		staging := d.fork(database)
		require.Equal(t, stops, staging.tryCopy(), "beside production's relay")
		require.Equal(t, delivers, d.follow(relay))
		require.Equal(t, stops, staging.tryCopy(), "alone")
		d.requireSeparable(staging)
	})
}
