package e2e

import (
	"slices"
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

// routineVersions names the columns of outcomes. The checkout has no commit.
var routineVersions = [...]struct{ name, commit string }{{"0.3.0", "79f214bc"}, {"0.4.0", "88c3a8a2"}, {"0.5.0", "68e441ea"}, {"0.6.0", "76000fd7"}, {"checkout", ""}}

type outcomes [len(routineVersions)]outcome

// Rows of the upgrade notes begin with these phrases.
const (
	noteFailover = "A failover to a new address"
	noteNewName  = "A restart and a new name or port"
	noteUpgrade  = "An upgrade or a logical replica"
	noteRefill   = "A restart of MySQL"
	noteCopy     = "A copy"
)

// routines lists what operators do to a working outbox. The releases' outcomes are as observed, and the checkout's as
// the manual promises. In the operations on a copy, they are those of the copy's relay.
var routines = []struct {
	name   string
	do     func(*drill) outcome
	want   outcomes
	note   string // required if a release delivers and the checkout does not
	setups string // see newDrill; those with a * also run in the wide tier, with the checkout only
}{
	// Restarts and addresses.
	{"restart", restartStopped, outcomes{delivers, delivers, delivers, delivers, delivers}, "", "postgres delete, postgres log-only, mariadb single, postgres from-0.3.0, postgres list from-0.4.0, postgres from-checkout, postgres list from-0.5.0, postgres list from-0.6.0"},
	{"restart under a relay", restartRunning, outcomes{delivers, delivers, delivers, delivers, delivers}, "", "*postgres, postgres rows, mariadb log-only"},
	{"restart with a static member", restartStaticMember, outcomes{delivers, waits, delivers, delivers, delivers}, "", "*postgres"},
	{"restart and a second host", restartAt(bothHosts), outcomes{delivers, stops, delivers, delivers, delivers}, "", "postgres, postgres log-only, mariadb, *postgres from-0.4.0, postgres from-0.5.0"},
	{"restart and localhost", restartAt(localhost), outcomes{delivers, stops, delivers, delivers, delivers}, "", "postgres, *postgres log-only, mariadb, postgres from-0.4.0"},
	{"restart and a new port", restartAt(newPort), outcomes{delivers, stops, stops, stops, stops}, noteNewName, "*postgres, postgres log-only, mariadb delete"},
	{"restart and a listed port", restartAt(listedPort), outcomes{delivers, stops, delivers, delivers, delivers}, "", "*postgres, postgres log-only"},
	{"restart and a second host without lanes", restartAt(bothHosts), outcomes{delivers, delivers, delivers, delivers, delivers}, "", "postgres single"},
	{"restart and a new port without lanes", restartAt(newPort), outcomes{delivers, delivers, stops, stops, stops}, noteNewName, "postgres single"},
	{"restart and a new port while upgrading", restartAt(newPort), outcomes{delivers, delivers, delivers, delivers, delivers}, "", "postgres from-0.3.0"},
	{"new port", moveTo(newPort), outcomes{delivers, delivers, delivers, delivers, delivers}, "", "*mysql, mariadb log-only, postgres single, mysql from-0.4.0, mysql from-0.5.0"},
	{"new pooler", moveTo(transactionPooler), outcomes{delivers, delivers, delivers, delivers, delivers}, "", "*postgres, postgres delete from-0.4.0, postgres delete from-0.5.0"},
	{"lanes reset through a port-forward", resetThroughPortForward, outcomes{delivers, stops, delivers, delivers, delivers}, "", "*postgres"},
	{"mode apply through a port-forward", changeModeThroughPortForward, outcomes{delivers, stops, stops, stops, stops}, noteNewName, "*postgres"},

	// Rollouts.
	{"rollout", rollOut, outcomes{delivers, delivers, delivers, delivers, delivers}, "", "*postgres from-0.4.0, mysql from-0.3.0, *mariadb log-only, postgres log-only from-0.4.0, postgres tail, mysql single, postgres rows, sqlite from-checkout, *postgres from-0.5.0, mariadb log-only from-0.5.0, *postgres from-0.6.0, mariadb log-only from-0.6.0"},
	{"rollout that leaves a pooler", rollOutFromPooler(ownHost), outcomes{delivers, stops, delivers, delivers, delivers}, "", "postgres from-0.3.0"},
	{"rollout that declares a pooler", rollOutFromPooler(declaredPooler), outcomes{delivers, stops, delivers, delivers, delivers}, "", "postgres from-0.3.0"},
	{"rollout to another container", rollOutToContainer, outcomes{delivers, stops, delivers, delivers, delivers}, "", "*sqlite, sqlite from-0.4.0, sqlite from-0.5.0, sqlite from-0.6.0"},

	// Failovers.
	{"failover under a relay", failOverRunning, outcomes{delivers, delivers, delivers, delivers, delivers}, "", "*postgres proxy delete, postgres list single, mysql list, mariadb proxy log-only"},
	{"switchover", switchOverTo(sameHosts), outcomes{delivers, delivers, delivers, delivers, delivers}, "", "postgres proxy, mariadb list log-only, postgres list from-checkout, *postgres list from-0.4.0, postgres list from-0.5.0, postgres list from-0.6.0"},
	{"switchover and a shorter list", switchOverTo(standbyHost), outcomes{delivers, stops, delivers, delivers, delivers}, "", "*postgres list, mariadb list log-only"},
	{"switchover and a shorter list while upgrading", switchOverTo(standbyHost), outcomes{delivers, stops, stops, stops, stops}, noteFailover, "postgres list from-0.4.0"},
	{"switchover to a new address", switchOverTo(standbyHost), outcomes{delivers, stops, stops, stops, stops}, noteFailover, "*postgres, mariadb log-only"},
	{"switchover to a listed address", switchOverTo(listedStandby), outcomes{delivers, stops, delivers, delivers, delivers}, "", "*postgres delete, mariadb log-only"},
	{"failover to a new address", failOverToNewAddress, outcomes{delivers, delivers, stops, stops, stops}, noteFailover, "postgres, postgres from-0.4.0"},
	{"failover to a new address without the last row", failOverToNewAddress, outcomes{delivers, stops, stops, stops, stops}, noteFailover, "postgres delete, postgres pruned, postgres lagging"},

	// New servers.
	{"pg_upgrade", upgradeServer, outcomes{stops, delivers, delivers, delivers, delivers}, "", "postgres"},
	{"pg_upgrade without the last row", upgradeServer, outcomes{stops, stops, stops, stops, stops}, "", "postgres delete, postgres pruned"},
	{"pg_upgrade without lanes", upgradeServer, outcomes{delivers, delivers, delivers, delivers, delivers}, "", "postgres single delete"},
	{"new server at the address", replaceServer, outcomes{stops, delivers, delivers, delivers, delivers}, "", "*postgres proxy stopped"},
	{"new server at the address without the last row", replaceServer, outcomes{stops, stops, stops, stops, stops}, "", "*postgres proxy delete stopped, postgres proxy pruned stopped"},
	{"new server at the address without lanes", replaceServer, outcomes{delivers, delivers, delivers, delivers, delivers}, "", "postgres proxy single, postgres proxy rows delete"},
	{"new server at a new address", moveToDump, outcomes{stops, stops, stops, stops, stops}, "", "postgres"},
	{"new server at a new address without lanes", moveToDump, outcomes{delivers, stops, stops, stops, stops}, noteUpgrade, "*postgres single, postgres rows"},

	// Copies.
	{"copy", startCopy, outcomes{delivers, stops, stops, stops, stops}, noteCopy, "postgres, mariadb log-only, postgres from-0.4.0, postgres from-0.5.0, postgres from-0.6.0"},
	{"copy without lanes", startCopy, outcomes{delivers, delivers, stops, stops, stops}, noteCopy, "*postgres single, postgres single from-0.4.0"},
	{"copy during an outage", startCopyDuringOutage, outcomes{delivers, delivers, stops, stops, stops}, noteCopy, "postgres stopped, mariadb log-only stopped, postgres single"},
	{"former primary", startOnFormerPrimary, outcomes{delivers, stops, stops, stops, stops}, noteCopy, "postgres"},
	{"staging upgraded first", upgradeStagingFirst, outcomes{delivers, stops, delivers, delivers, delivers}, "", "*postgres single from-0.3.0, postgres rows from-0.3.0"},
	{"staging upgraded first with lanes", upgradeStagingFirst, outcomes{delivers, stops, stops, stops, stops}, noteCopy, "postgres from-0.3.0"},

	// Rows and tables.
	{"resend by SQL", resendBySQL, outcomes{delivers, delivers, delivers, delivers, delivers}, "", "*postgres, mysql, sqlite, postgres restarted, postgres article single"},
	{"resend by SQL without receipts", resendBySQL, outcomes{delivers, skips, delivers, delivers, delivers}, "", "*postgres article, mysql article, *mariadb sent_at, sqlite sent_at, postgres article single restarted, mysql article from-0.4.0, mysql article from-0.5.0"},
	{"recreated table without times", recreateTable, outcomes{delivers, skips, delivers, delivers, delivers}, "", "*postgres timeless, mysql timeless row-ids, *sqlite timeless row-ids"},
	{"recreated test database", recreateDatabase, outcomes{delivers, delivers, delivers, delivers, delivers}, "", "postgres, *mysql, *sqlite, sqlite delete, postgres single, mariadb timeless single, postgres new-events, mariadb new-events"},
	{"table refilled after a restart", refillAfterRestart, outcomes{delivers, stops, stops, stops, stops}, noteRefill, "mariadb"},
	{"test database recreated at once", recreateDatabase, outcomes{delivers, skips, delivers, delivers, delivers}, "", "*postgres at-once"},
}

func TestUpgrade_RoutineOperations(t *testing.T) {
	t.Parallel()
	for _, routine := range routines {
		for setup := range strings.SplitSeq(routine.setups, ", ") {
			setup, wide := strings.CutPrefix(setup, "*")
			for i, version := range routineVersions {
				t.Run(routine.name+"/"+setup+"/"+version.name, func(t *testing.T) {
					if !wide || version.commit != "" {
						tier.Full(t)
					}
					t.Parallel()
					require.Equal(t, routine.want[i], routine.do(newDrill(t, setup, releaseAt(version.commit))))
				})
			}
		}
	}
}

func TestUpgrade_NotesNameEachRoutineOperationThatNowStops(t *testing.T) {
	const last = len(routineVersions) - 1
	require.Equal(t, releases[len(releases)-1].commit, routineVersions[last-1].commit, "the newest release needs a column")
	notes := checkoutFile(t, "docs/migrate/upgrading.md")
	for _, routine := range routines {
		require.Contains(t, []outcome{delivers, stops}, routine.want[last], routine.name)
		if routine.want[last] == delivers || !slices.Contains(routine.want[:last], delivers) {
			continue
		}
		if routine.note == "" || !strings.Contains(notes, "\n| "+routine.note) {
			t.Errorf("%s: a release delivers unaided, but the upgrade notes have no row that begins with %q", routine.name, routine.note)
		}
	}
}

// releaseAt returns nil, which stands for the checkout, if the commit is empty.
func releaseAt(commit string) *release {
	if commit == "" {
		return nil
	}
	return releases[slices.IndexFunc(releases, func(rel *release) bool { return rel.commit == commit })]
}
