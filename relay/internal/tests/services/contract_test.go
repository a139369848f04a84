package services

import (
	"slices"
	"testing"
	"time"

	"github.com/postrider/postrider/relay/internal/tests/tier"
)

const (
	hold = "ON_FAILURE=hold"
	// retryLimit is how long the examples retry a failing handler.
	retryLimit = 20 * time.Second
	// beyondRetries is long enough for a consumer to have given up, if it were going to.
	beyondRetries = retryLimit + 10*time.Second
)

// The first database of each language is its article's. The language "async" is Python's AsyncConsumer, and
// "spring3" is the starter on Boot 3.5, which only the full tier runs.
var databases = map[string][]string{
	"python": {"postgres", "mysql", "sqlite"}, "async": {"postgres", "mysql", "sqlite"},
	"spring": {"mysql", "postgres"}, "spring3": {"mysql", "postgres"},
}

var contract = []struct {
	name  string
	run   func(*world)
	short bool     // The wide tier runs it, on the article's database.
	not   []string // These are databases or languages.
}{
	{name: "KillUnderLoadAppliesEachEventOnce", run: killUnderLoad, short: true},
	{name: "NewTypeWaitsForARollingDeploy", run: rollingDeploy, short: true},
	{name: "RebalanceDuringARetryLeavesNothingPaused", run: rebalanceDuringRetry},
	{name: "DatabaseRestartMakesNoDeadLetter", run: databaseRestart, not: []string{"sqlite"}},
	{name: "LockConflictsAreRetriedWithoutLimit", run: lockConflicts, not: []string{"sqlite"}},
	{name: "MissingInboxMakesNoDeadLetter", run: missingInbox},
	{name: "ShutdownCommitsAndLeavesTheGroup", run: shutdown},
	{name: "HungHandlerStopsOnlyItsPartitionAndNoShutdown", run: hungHandler, short: true, not: []string{"sqlite"}},
	{name: "SharesAGroupWithTheLastRelease", run: besideTheLastRelease, short: true, not: []string{"async"}},
	{name: "ResumesTheInboxAndDeadLettersOfEachRelease", run: afterEachRelease, short: true},
	{name: "ThreeBrokersWithSASLLoseTheirCoordinator", run: securedCluster, not: []string{"mysql", "sqlite"}},
	{name: "OrdersAreTakenWhileKafkaIsDown", run: kafkaDown},
	{name: "AbortedRecordsAreNotApplied", run: abortedRecords},
	{name: "WriterFillsAJSONColumn", run: jsonPayload, not: []string{"sqlite"}},
	{name: "PoisonBecomesADeadLetterAtOnce", run: poison, short: true},
	{name: "HeaderNameThatIsNotUTF8StopsNothing", run: garbledHeaderName, short: true, not: []string{"sqlite"}},
	{name: "PoisonHoldsOnlyItsPartition", run: poisonHeld, short: true},
	{name: "FailingHandlerIsRetriedForTwentySeconds", run: failingHandler},
	{name: "UnfinishedHandlerNeverCountsAsApplied", run: unfinishedHandler},
	{name: "UnknownTypeWaitsOnlyOnce", run: unknownType},
	{name: "RefusedDeadLetterHoldsItsPartition", run: refusedDeadLetter},
	{name: "ReplayAppliesOnceAndDiscardNever", run: replayAndDiscard, short: true},
	{name: "RewindRestoresLostEffectsAndRetriesOpenDeadLetters", run: rewindAfterRestore},
	{name: "ReplayAfterAPruneIsRejectedTwice", run: replayAfterPrune, short: true},
}

func TestContract(t *testing.T) {
	tier.Wide(t)
	t.Parallel()
	for language, dialects := range databases {
		for i, dialect := range dialects {
			for _, c := range contract {
				if slices.Contains(c.not, dialect) || slices.Contains(c.not, language) {
					continue
				}
				t.Run(language+"/"+dialect+"/"+c.name, func(t *testing.T) {
					// The Spring shop has a profile for each database, so one case also runs on its second.
					secondProfile := language == "spring" && c.name == "PoisonBecomesADeadLetterAtOnce"
					if (i > 0 && !secondProfile) || !c.short || language == "spring3" {
						tier.Full(t)
					}
					t.Parallel()
					c.run(newWorld(t, language, dialect))
				})
			}
		}
	}
}
