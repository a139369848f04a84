package binlog

import (
	"context"
	"os"
	"os/exec"
	"regexp"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/postrider/postrider/relay/internal/source/cdc"
	"github.com/postrider/postrider/relay/internal/tests/tier"
)

// privateServer starts a server that the test may reconfigure, and returns its URL.
func privateServer(t *testing.T, instance, flavor string) string {
	instance += "-" + strconv.Itoa(os.Getpid())
	run := func(args ...string) string {
		cmd := exec.CommandContext(context.Background(), "../../../../../dev/servers", args...)
		cmd.Env = append(os.Environ(), "POSTRIDER_DEV_INSTANCE="+instance, "POSTRIDER_DEV_PORT_OFFSET=")
		out, err := cmd.CombinedOutput()
		require.NoError(t, err, "%s", out)
		return string(out)
	}
	t.Cleanup(func() {
		dir := regexp.MustCompile(`(?m)^instance \S+ in (\S+/` + instance + `)$`).FindStringSubmatch(run("status", flavor))
		run("wipe", flavor)
		require.NotNil(t, dir)
		require.NoError(t, os.RemoveAll(dir[1])) // frees its ports
	})
	run("up", flavor)
	address := regexp.MustCompile(flavor + `://[^']+`).FindString(run("env", flavor))
	require.NotEmpty(t, address)
	return address
}

func TestPrivateServers(t *testing.T) {
	tier.Full(t)
	if _, err := os.Stat("/etc/debian_version"); err != nil || os.Geteuid() != 0 {
		t.Skip("dev/servers needs root on Debian")
	}
	for _, flavor := range []string{"mariadb", "mysql"} {
		t.Run(flavor, func(t *testing.T) {
			primary := privateServer(t, "binlog-primary", flavor)
			run := func(name string, test func(*rig)) { t.Run(name, func(t *testing.T) { test(newRig(t, primary)) }) }
			run("failover", func(r *rig) { resumesOnPromotedReplica(r, privateServer(r.T, "binlog-replica", flavor)) })
			run("settings", namesSettingsWithTheirFixes)
			run("purge", readsAcrossFilesUntilPurged)
			run("purged XA", passesAnXATransactionThatItSawWithoutEvents)
			run("memory", readsHugeTransactionInBoundedMemory)
		})
	}
}

func namesSettingsWithTheirFixes(r *rig) {
	l, p := r.start()
	r.exec("SET GLOBAL binlog_row_metadata = MINIMAL", add("a"), "SET GLOBAL binlog_row_image = NOBLOB", "SET GLOBAL binlog_format = MIXED")
	if !r.mariadb {
		r.exec("SET GLOBAL gtid_mode = ON_PERMISSIVE", "SET GLOBAL gtid_mode = OFF_PERMISSIVE", "SET GLOBAL gtid_mode = OFF", "SET GLOBAL enforce_gtid_consistency = OFF")
	}
	commits, ended := r.watch(l)
	r.session().exec(add("b"))
	r.await(commits, ended)
	_, err := l.Init(r.ctx, nil)
	r.fix(err, "binlog_row_metadata", "binlog_row_image", "binlog_format", r.pick("gtid_mode", ""))
	_, err = r.tryRead(l, p)
	require.Error(r, err, "rows were logged without column names or GTIDs")

	l, p = r.start()
	r.exec(add("c"))
	p = r.expect(l, p, "c").After
	r.exec("SET GLOBAL binlog_row_metadata = MINIMAL", add("d"), "SET GLOBAL binlog_row_metadata = FULL")
	_, err = r.tryRead(l, p)
	require.ErrorContains(r, err, "binlog_row_metadata")
}

func readsAcrossFilesUntilPurged(r *rig) {
	xa := r.session()
	xa.exec("XA START 'x'", add("b"), "XA END 'x'", "XA PREPARE 'x'")
	r.exec("FLUSH BINARY LOGS")
	l := r.open()
	events, p := r.snapshot(l)
	require.Empty(r, events)
	r.exec(r.pick("SET gtid_next = 'AUTOMATIC:tag'", "SET gtid_domain_id = 3; SET GLOBAL log_bin_compress = ON, GLOBAL log_bin_compress_min_len = 10"),
		add("a"), "FLUSH BINARY LOGS")
	xa.exec("XA COMMIT 'x'")
	current := r.expect(l, p, "a b").After
	r.exec(r.pick("DO 0", "SET GLOBAL log_bin_compress = OFF"))
	r.purge(l)
	r.expect(l, current, "")
	_, err := l.Open(r.ctx, p)
	require.ErrorIs(r, err, cdc.ErrPositionLost)
	require.ErrorContains(r, err, "purged")
	_, err = l.Lag(r.ctx, p)
	require.ErrorIs(r, err, cdc.ErrPositionLost)
	events, _ = r.snapshot(l)
	require.Len(r, events, 2)
}

func resumesOnPromotedReplica(r *rig, address string) {
	replica := connectRig(r.T, address)
	l, p := r.start()
	r.exec(add("a", "b", "c"), add("d"))
	before := r.expect(l, p, "a b c d")
	end, err := l.executed(r.ctx)
	require.NoError(r, err)
	replica.exec(r.pick("RESET BINARY LOGS AND GTIDS", "RESET MASTER"), "SET GLOBAL server_id = 2", "FLUSH BINARY LOGS")
	source := "SOURCE_HOST = '127.0.0.1', SOURCE_USER = 'root', SOURCE_PORT = " + r.url.Port()
	if r.mariadb {
		replica.exec("CHANGE MASTER TO MASTER_USE_GTID = slave_pos, " + strings.ReplaceAll(source, "SOURCE", "MASTER"))
	} else {
		replica.exec("CHANGE REPLICATION SOURCE TO SOURCE_AUTO_POSITION = 1, " + source)
	}
	replica.exec("START REPLICA", "DO "+r.pick("WAIT_FOR_EXECUTED_GTID_SET", "MASTER_GTID_WAIT")+"('"+end.done.String()+"', 60)", "STOP REPLICA")

	r.exec(add("unreplicated"))
	ahead := r.expect(l, before.After, "unreplicated").After
	_, ended := r.watch(l)
	r.atEnd("SET GLOBAL read_only = OFF")
	r.exec("SET GLOBAL read_only = ON")
	require.ErrorIs(r, <-ended, errDemoted)

	replica.url.Path = r.url.Path
	promoted := replica.session()
	promoted.exec(add("e"), add("f"))
	l = promoted.open()
	require.Equal(r, before.Changes[1:], promoted.expect(l, before.Changes[0].After, "b c d e f").Changes[:3])
	promoted.expect(l, before.After, "e f")
	_, err = promoted.tryRead(l, ahead)
	require.ErrorIs(r, err, cdc.ErrPositionLost)
}

// purge leaves one new binlog file.
func (r *rig) purge(l *log) {
	r.exec("FLUSH BINARY LOGS")
	require.Eventually(r, func() bool { // files are kept while a reader or crash recovery needs them
		_, _ = r.db.ExecContext(r.ctx, "PURGE BINARY LOGS BEFORE NOW() + INTERVAL 1 DAY")
		files, _ := l.files(r.ctx)
		return len(files) == 1
	}, time.Minute, 100*time.Millisecond)
}

func passesAnXATransactionThatItSawWithoutEvents(r *rig) {
	r.exec("CREATE TABLE orders (id INT PRIMARY KEY)")
	l, p := r.start()
	other, event := r.session(), r.session()
	other.exec("XA START 'other'", "INSERT INTO orders VALUES (1)", "XA END 'other'", "XA PREPARE 'other'")
	event.exec("XA START 'event'", add("lost"), "XA END 'event'", "XA PREPARE 'event'")
	p = r.expect(l, p, "").After
	r.purge(l)
	other.exec("XA COMMIT 'other'")
	r.exec(add("a"))
	p = r.expect(l, p, "a").After
	event.exec("XA COMMIT 'event'")
	r.exec(add("b"))
	r.expect(l, r.accept(l, p, "purged"), "b")
}
