package main

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestConfigPrint_AnOutboxLeavesItsListWithItsLaneCount(t *testing.T) {
	t.Parallel()
	for lanes, want := range map[string]string{"4": "lanes: 4", "6": "#lanes: 6", "16": "#lanes: 16"} {
		t.Run(lanes, func(t *testing.T) {
			t.Parallel()
			d, file := newDesk(t), filepath.Join(t.TempDir(), "printed.yaml")
			ok := func(args ...string) string {
				code, out, errOut := postrider(t, append(args, "--database-url", d.url, "--bootstrap-servers", d.kafka, "--set", "http.listen=off")...)
				require.Zero(t, code, errOut)
				return out
			}
			const list = "--set=outboxes=[{outbox.name: outbox}]"
			require.Contains(t, ok("config", "print", list, "--outbox=outbox"), "lanes: 6\n", "there is no control topic yet")
			ok("run", "--until-drained", "--set=relay.lanes="+lanes)

			printed := ok("config", "print", list, "--outbox=outbox")
			require.NoError(t, os.WriteFile(file, []byte(printed), 0o600))
			d.write(t, order(1, "orders"))
			ok("run", "--until-drained", "-c", file)
			require.Contains(t, printed, "\n  "+want+"\n")
			require.Contains(t, ok("config", "print", list, "--outbox=outbox", "-o=json"), `"lanes": 6`)
			require.Contains(t, ok("config", "print", list, "--outbox=outbox", "--set=relay.lanes=8"), "\n  lanes: 8\n")
			require.Contains(t, ok("config", "print", "--outbox=outbox"), "\n  #lanes: 16\n")
		})
	}
}
