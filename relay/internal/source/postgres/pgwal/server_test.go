package pgwal

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/postrider/postrider/relay/internal/source/cdc"
	"github.com/postrider/postrider/relay/internal/tests/testdb"
	"github.com/postrider/postrider/relay/internal/tests/tier"
)

// TestServerSettingsCrashAndFailover reconfigures and restarts a private server.
func TestServerSettingsCrashAndFailover(t *testing.T) {
	tier.Full(t)
	testdb.Required(t, oldest)
	if os.Geteuid() != 0 {
		t.Skip("dev/servers needs root")
	}
	t.Parallel()
	servers := func(command string) string {
		cmd := exec.CommandContext(context.Background(), "../../../../../dev/servers", command, "postgres")
		cmd.Env, cmd.WaitDelay = append(os.Environ(), fmt.Sprintf("POSTRIDER_DEV_INSTANCE=wal-%d", os.Getpid())), time.Second
		out, err := cmd.CombinedOutput()
		require.NoError(t, err, "%s", out)
		return string(out)
	}
	servers("up")
	t.Cleanup(func() {
		dir := regexp.MustCompile(`(?m)^instance wal-\d+ in (\S+)$`).FindStringSubmatch(servers("status"))
		servers("wipe")
		require.NotNil(t, dir)
		require.NoError(t, os.RemoveAll(dir[1]))
	})
	r := newRig(t, regexp.MustCompile(oldest + `='(.*)'`).FindStringSubmatch(servers("env"))[1], plainTable)
	restart := func(how string) { servers(how); servers("up"); r.db = r.connect() }
	requireLost := func(at cdc.Position, cause string) {
		_, err := r.log().Open(r.ctx, at)
		require.ErrorIs(t, err, cdc.ErrPositionLost)
		require.ErrorContains(t, err, cause)
	}

	r.exec("ALTER SYSTEM SET wal_level = minimal", "ALTER SYSTEM SET max_wal_senders = 0", "ALTER SYSTEM SET max_replication_slots = 0",
		"ALTER SYSTEM SET synchronous_standby_names = '*'", "ALTER SYSTEM SET synchronous_commit = local")
	restart("down")
	r.fix(r.tryInit(), "wal_level", "synchronous_standby_names", "max_wal_senders", "max_replication_slots")
	r.exec("ALTER SYSTEM RESET synchronous_standby_names") // only an operator knows the names
	restart("down")
	r.exec("SELECT pg_create_physical_replication_slot('other' || n) FROM generate_series(1, 10) n")
	r.fix(r.tryInit(), "max_replication_slots is 10")
	restart("down")

	at := r.init()
	r.exec(insert(1, 3), "VACUUM (FULL, FREEZE) pg_publication, pg_publication_rel")
	for i, how := range []string{"kill", "down"} { // an unconfirmed stream must not hold up a shutdown
		s := r.open(at)
		b := r.next(s)
		for len(b.Changes) == 0 {
			b = r.next(s)
		}
		at = b.Changes[0].After
		s.Confirm(at)
		restart(how)
		require.NotErrorIs(t, r.failure(s), cdc.ErrPositionLost)
		require.Equal(t, numbers(2+i, 3), payloads(r.drain(at)))
	}

	r.exec("ALTER SYSTEM SET max_slot_wal_keep_size = '1MB'", "SELECT pg_reload_conf()")
	for r.value("SELECT wal_status"+ourSlot) != "lost" {
		r.exec(insert(1, 1), "SELECT pg_switch_wal()", "CHECKPOINT")
	}
	requireLost(at, "invalidated")

	at = r.init()
	require.NoError(t, os.WriteFile(filepath.Join(r.value("current_setting('data_directory')"), "standby.signal"), nil, 0o644))
	restart("down")
	r.exec("SELECT pg_promote()")
	r.exec(insert(1, 2))
	require.Equal(t, numbers(1, 2), payloads(r.drain(at)), "the new timeline has the slot and all that was read")
}
