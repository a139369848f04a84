package e2e

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/postrider/postrider/relay/internal/tests/tier"
)

// outcome is what a relay does after an operation, with no help from an operator.
type outcome string

const (
	delivers outcome = "delivers" // Kafka has each event once, in order.
	stops    outcome = "stops"    // It exits with code 5, and publishes nothing.
	skips    outcome = "skips"    // It reports success, but events are missing.
	waits    outcome = "waits"    // It keeps running, and publishes nothing.
)

// routines lists what operators do to a working outbox, with the outcome that the last release and the checkout must
// both have. In the operations on a copy, it is that of the copy's relay.
var routines = []struct {
	name   string
	do     func(*drill) outcome
	want   outcome
	setups string // see newDrill; those with a * also run in the wide tier, with the checkout only
}{
	// Restarts and addresses.
	{"restart", restartStopped, delivers, "postgres delete, postgres log-only, mariadb single, postgres from-0.3.0, postgres list from-0.4.0, postgres from-checkout, postgres list from-0.5.0, postgres list from-0.6.0, postgres list from-release"},
	{"restart under a relay", restartRunning, delivers, "*postgres, postgres rows, mariadb log-only"},
	{"restart with a static member", restartStaticMember, delivers, "*postgres"},
	{"restart and a second host", restartAt(bothHosts), delivers, "postgres, postgres log-only, mariadb, *postgres from-0.4.0, postgres from-0.5.0"},
	{"restart and localhost", restartAt(localhost), delivers, "postgres, *postgres log-only, mariadb, postgres from-0.4.0"},
	{"restart and a new port", restartAt(newPort), stops, "*postgres, postgres log-only, mariadb delete"},
	{"restart and a listed port", restartAt(listedPort), delivers, "*postgres, postgres log-only"},
	{"restart and a second host without lanes", restartAt(bothHosts), delivers, "postgres single"},
	{"restart and a new port without lanes", restartAt(newPort), stops, "postgres single"},
	{"restart and a new port while upgrading", restartAt(newPort), delivers, "postgres from-0.3.0"},
	{"new port", moveTo(newPort), delivers, "*mysql, mariadb log-only, postgres single, mysql from-0.4.0, mysql from-0.5.0"},
	{"new pooler", moveTo(transactionPooler), delivers, "*postgres, postgres delete from-0.4.0, postgres delete from-0.5.0"},
	{"lanes reset through a port-forward", resetThroughPortForward, delivers, "*postgres"},
	{"mode apply through a port-forward", changeModeThroughPortForward, stops, "*postgres"},

	// Rollouts.
	{"rollout", rollOut, delivers, "*postgres from-release, mysql from-release, *mariadb log-only, postgres log-only from-release, postgres tail, mysql single, postgres rows, sqlite from-checkout, mariadb log-only from-release"},
	{"rollout that leaves a pooler", rollOutFromPooler(ownHost), delivers, "postgres from-release"},
	{"rollout that declares a pooler", rollOutFromPooler(declaredPooler), delivers, "postgres from-release"},
	{"rollout to another container", rollOutToContainer, delivers, "*sqlite, sqlite from-release"},

	// Failovers.
	{"failover under a relay", failOverRunning, delivers, "*postgres proxy delete, postgres list single, mysql list, mariadb proxy log-only"},
	{"switchover", switchOverTo(sameHosts), delivers, "postgres proxy, mariadb list log-only, postgres list from-checkout, *postgres list from-0.4.0, postgres list from-0.5.0, postgres list from-0.6.0, postgres list from-release"},
	{"switchover and a shorter list", switchOverTo(standbyHost), delivers, "*postgres list, mariadb list log-only"},
	{"switchover and a shorter list while upgrading", switchOverTo(standbyHost), stops, "postgres list from-0.4.0"},
	{"switchover to a new address", switchOverTo(standbyHost), stops, "*postgres, mariadb log-only"},
	{"switchover to a listed address", switchOverTo(listedStandby), delivers, "*postgres delete, mariadb log-only"},
	{"failover to a new address", failOverToNewAddress, stops, "postgres, postgres from-0.4.0"},
	{"failover to a new address without the last row", failOverToNewAddress, stops, "postgres delete, postgres pruned, postgres lagging"},

	// New servers.
	{"pg_upgrade", upgradeServer, delivers, "postgres"},
	{"pg_upgrade without the last row", upgradeServer, stops, "postgres delete, postgres pruned"},
	{"pg_upgrade without lanes", upgradeServer, delivers, "postgres single delete"},
	{"new server at the address", replaceServer, delivers, "*postgres proxy stopped"},
	{"new server at the address without the last row", replaceServer, stops, "*postgres proxy delete stopped, postgres proxy pruned stopped"},
	{"new server at the address without lanes", replaceServer, delivers, "postgres proxy single, postgres proxy rows delete"},
	{"new server at a new address", moveToDump, stops, "postgres"},
	{"new server at a new address without lanes", moveToDump, stops, "*postgres single, postgres rows"},

	// Copies.
	{"copy", startCopy, stops, "postgres, mariadb log-only, postgres from-0.4.0, postgres from-0.5.0, postgres from-0.6.0, postgres from-release"},
	{"copy without lanes", startCopy, stops, "*postgres single, postgres single from-0.4.0"},
	{"copy during an outage", startCopyDuringOutage, stops, "postgres stopped, mariadb log-only stopped, postgres single"},
	{"former primary", startOnFormerPrimary, stops, "postgres"},
	{"staging upgraded first", upgradeStagingFirst, delivers, "*postgres single from-0.3.0, postgres rows from-0.3.0"},
	{"staging upgraded first with lanes", upgradeStagingFirst, stops, "postgres from-0.3.0"},

	// Rows and tables.
	{"resend by SQL", resendBySQL, delivers, "*postgres, mysql, sqlite, postgres restarted, postgres article single"},
	{"resend by SQL without receipts", resendBySQL, delivers, "*postgres article, mysql article, *mariadb sent_at, sqlite sent_at, postgres article single restarted, mysql article from-0.4.0, mysql article from-0.5.0"},
	{"recreated table without times", recreateTable, delivers, "*postgres timeless, mysql timeless row-ids, *sqlite timeless row-ids"},
	{"recreated test database", recreateDatabase, delivers, "postgres, *mysql, *sqlite, sqlite delete, postgres single, mariadb timeless single, postgres new-events, mariadb new-events"},
	{"table refilled after a restart", refillAfterRestart, stops, "mariadb"},
	{"test database recreated at once", recreateDatabase, delivers, "*postgres at-once"},
}

func TestUpgrade_RoutineOperations(t *testing.T) {
	t.Parallel()
	for _, routine := range routines {
		for setup := range strings.SplitSeq(routine.setups, ", ") {
			setup, wide := strings.CutPrefix(setup, "*")
			subjects := map[string]*release{"checkout": nil, "release": lastRelease}
			if strings.Contains(setup, "from-checkout") {
				delete(subjects, "checkout")
			} else if strings.Contains(setup, "from-") {
				delete(subjects, "release")
			}
			for name, subject := range subjects {
				t.Run(routine.name+"/"+setup+"/"+name, func(t *testing.T) {
					if !wide || subject != nil {
						tier.Full(t)
					}
					t.Parallel()
					require.Equal(t, routine.want, routine.do(newDrill(t, setup, subject)))
				})
			}
		}
	}
}
