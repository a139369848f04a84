package services

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/postrider/postrider/relay/internal/tests/tier"
)

const (
	hold = "ON_FAILURE=hold"
	// longWait is long enough for every report and timeout but the default limit on retries.
	longWait = 30 * time.Second
)

// The first database of each language is its article's. The language "async" is Python's AsyncConsumer, and
// "spring3" is the starter on Boot 3.5, which only the full tier runs.
var databases = map[string][]string{
	"go": {"postgres", "mysql", "sqlite"}, "python": {"postgres", "mysql", "sqlite"}, "async": {"postgres", "mysql", "sqlite"},
	"django": {"postgres", "mysql", "sqlite"}, "spring": {"mysql", "postgres"}, "spring3": {"mysql", "postgres"},
}

var contract = []struct {
	name  string
	run   func(*world)
	short bool     // The wide tier runs it, on the article's database.
	not   []string // These are databases. Every case holds for every language.
}{
	{name: "KillUnderLoadAppliesEachEventOnce", run: killUnderLoad, short: true},
	{name: "NewTypeWaitsForARollingDeploy", run: rollingDeploy, short: true},
	{name: "RebalanceDuringARetryLeavesNothingPaused", run: rebalanceDuringRetry},
	{name: "DatabaseRestartMakesNoDeadLetter", run: databaseRestart, not: []string{"sqlite"}},
	{name: "LockConflictsAreRetriedWithoutLimit", run: lockConflicts, not: []string{"sqlite"}},
	{name: "MissingTablesMakeNoDeadLetter", run: missingInbox},
	{name: "ShutdownCommitsAndLeavesTheGroup", run: shutdown},
	{name: "HungHandlerStopsOnlyItsPartitionAndNoShutdown", run: hungHandler, short: true, not: []string{"sqlite"}},
	{name: "HungHandlerStopsOnlyItsKeyWithPartitionConcurrency", run: hungKey, short: true, not: []string{"sqlite"}},
	{name: "SharesAGroupWithTheLastRelease", run: besideTheLastRelease, short: true},
	{name: "ResumesTheInboxAndDeadLettersOfEachRelease", run: afterEachRelease, short: true},
	{name: "CatchesUpFromThePositionsOfEachRelease", run: restoreOfEachRelease, short: true},
	{name: "FindsTheMarkerOfEachRelease", run: markerOfEachRelease, not: []string{"postgres", "sqlite"}},
	{name: "ThreeBrokersWithSASLLoseTheirCoordinator", run: securedCluster, not: []string{"mysql", "sqlite"}},
	{name: "OrdersAreTakenWhileKafkaIsDown", run: kafkaDown},
	{name: "AbortedRecordsAreNotApplied", run: abortedRecords},
	{name: "WriterFillsAJSONColumn", run: jsonPayload, not: []string{"sqlite"}},
	{name: "PoisonBecomesADeadLetterAtOnce", run: poison, short: true},
	{name: "HeaderNameThatIsNotUTF8StopsNothing", run: garbledHeaderName, short: true, not: []string{"sqlite"}},
	{name: "ForeignCloudEventsAreKnownBySourceAndID", run: foreignCloudEvents, short: true},
	{name: "HeldPoisonLeavesOtherPartitionsAlone", run: poisonHeld, short: true},
	{name: "FailingEventHoldsOnlyItsKeyThroughAnOutage", run: failingHandler},
	{name: "DeadLetterParksItsKeyUntilItIsRepaired", run: parkedKey, short: true},
	{name: "OneReplayFreesABusyKey", run: busyKey},
	{name: "ReleaseFreesAKeyWhoseDeadLetterIsGone", run: lostDeadLetter},
	{name: "KeyStaysParkedWhenItsTopicGrows", run: growingTopic},
	{name: "SkipLetsTheKeyGoOn", run: skipped},
	{name: "RetryAfterUsesNoTimeAndIsReported", run: retryAfter},
	{name: "DatabaseErrorsAreReducedToTheirCodes", run: reducedErrors, short: true},
	{name: "LostConnectionsEndInADeadLetter", run: lostConnections, not: []string{"sqlite"}},
	{name: "KillAfterAnImplicitCommitIsNoSuccess", run: killAfterImplicitCommit, not: []string{"postgres", "sqlite"}},
	{name: "DeadLetterTopicNeverExpiresAndIsCreatedAgain", run: deadLetterTopic},
	{name: "ProjectionEqualsItsSourceAfterFailuresKillsAndReplays", run: projection, short: true, not: []string{"sqlite"}},
	{name: "RollingUpgradeKeepsOpenDeadLetters", run: upgradeWithDeadLetters, short: true},
	{name: "UnfinishedHandlerNeverCountsAsApplied", run: unfinishedHandler},
	{name: "UnknownTypeWaitsBeforeItFails", run: unknownType},
	{name: "RefusedDeadLetterHoldsItsKey", run: refusedDeadLetter},
	{name: "ReplayAppliesOnceAndDiscardNever", run: replayAndDiscard, short: true},
	{name: "RewindRestoresLostEffectsAndLeavesDeadLettersToTheirReplay", run: rewindAfterRestore},
	{name: "RestoredDatabaseCatchesUp", run: restoredDatabase, short: true},
	{name: "KeyRepairedAfterTheBackupIsRecoveredInOrder", run: lostKey, short: true},
	{name: "DiscardsOutlastARestore", run: restoredDiscards, short: true},
	{name: "ReleaseTakesAnEventFromItsTopic", run: recoveredEvent},
	{name: "EffectsLostInAnOutageAreAppliedAgain", run: lossyOutage},
	{name: "StrayMemberCostsOnlyADelay", run: strayMember, short: true},
	{name: "NewPartitionSurvivesAStrayMemberAndARestore", run: newPartition, short: true},
	{name: "NewDatabaseStaysOutOfTheGroupUntilItIsTold", run: newDatabase, short: true},
	{name: "DumpLoadedUnderARunningConsumerStopsIt", run: dumpWhileRunning, short: true, not: []string{"sqlite"}},
	{name: "DatabaseRebuiltUnderARunningConsumerStopsIt", run: rebuildWhileRunning, short: true, not: []string{"mysql", "sqlite"}},
	{name: "ReplayDuringACatchUpKeepsItsKeysOrder", run: replayDuringCatchUp, short: true},
	{name: "ReplayAndItsOriginalsDoNotWaitForEachOther", run: replayOfAKeyThatIsParkedAgain, short: true},
	{name: "FailoverBeforeAParkedRowKeepsItsKeysOrder", run: failoverBeforeARow, short: true, not: []string{"sqlite"}},
	{name: "FailoverBeforeAReplaysRowKeepsItsKeysOrder", run: failoverBeforeAReplaysRow, not: []string{"sqlite"}},
	{name: "ReprocessedCauseHasItsFollowUpOnce", run: reprocessedCause, short: true},
	{name: "ParkedKeyKeepsItsOrderWhenItsTopicIsRecreated", run: parkedAcrossTopics},
	{name: "ExpiredOffsetsStartAtThePosition", run: expiredOffsets},
	{name: "ReadOnlyPeriodEndsForTheConsumerToo", run: readOnlyPeriod, not: []string{"mysql", "sqlite"}},
	{name: "GapStopsUntilItIsAccepted", run: gap, short: true},
	{name: "NewGroupIsBackfilledUnderLiveTraffic", run: backfillOfANewGroup, short: true},
	{name: "RestoreBringsBackTheGapAndItsRemedy", run: backfillAcrossARestore},
	{name: "BackfillSharesBatchesButNotWithAParkedKey", run: backfillInBatches, short: true},
	{name: "BackfillSeesAKeyThatAnotherMemberHasParked", run: backfillBehindAParkedKey},
	{name: "BackfillWaitsForAHeldEvent", run: backfillUnderHold},
	{name: "DroppedGroupIsRebuilt", run: rebuild},
	{name: "ForgottenEventsRunAgainButNoDiscardOrSkip", run: forgetAndSkip, short: true},
	{name: "RenamedGroupRepeatsNothing", run: renamedGroup},
	{name: "ExpiredMarkersAndEmptiedTablesCauseNoStopOrRepeat", run: quietLife},
	{name: "KafkasToolRewindsAndSkips", run: resetWithKafkasTool},
	{name: "CompactedTopicIsNoGap", run: compactedTopic},
	{name: "RecreatedTopicIsReadFromItsStart", run: recreatedTopic},
	{name: "RollbackAndSecondUpgradeCauseNoStop", run: rollbackAndUpgrade},
	{name: "FrozenReplicaHoldsOnlyItsKey", run: frozenReplica, not: []string{"sqlite"}},
	{name: "ReplayAfterAPruneIsRejectedTwice", run: replayAfterPrune, short: true},
}

func TestContract(t *testing.T) {
	tier.Wide(t)
	t.Parallel()
	for language, dialects := range databases {
		for i, dialect := range dialects {
			for _, c := range contract {
				if slices.Contains(c.not, dialect) {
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

// Go's batches have suites of their own.
func TestContract_HoldsWithBatches(t *testing.T) {
	holdsWith(t, func(w *world) { w.batched = true })
}

// Go always runs a partition's keys side by side.
func TestContract_HoldsWithPartitionConcurrency(t *testing.T) {
	holdsWith(t, func(w *world) { w.sideBySide = true })
}

func holdsWith(t *testing.T, change func(*world)) {
	tier.Wide(t)
	t.Parallel()
	for _, language := range []string{"python", "async", "django", "spring"} {
		for i, dialect := range databases[language] {
			for _, c := range contract {
				if slices.Contains(c.not, dialect) {
					continue
				}
				t.Run(language+"/"+dialect+"/"+c.name, func(t *testing.T) {
					if i > 0 || !strings.HasPrefix(c.name, "Projection") {
						tier.Full(t)
					}
					t.Parallel()
					w := newWorld(t, language, dialect)
					change(w)
					c.run(w)
				})
			}
		}
	}
}

func TestContract_HoldsInAGroupOfThreeLanguages(t *testing.T) {
	tier.Wide(t)
	t.Parallel()
	for i, dialect := range []string{"postgres", "mysql"} {
		t.Run(dialect, func(t *testing.T) {
			if i > 0 {
				tier.Full(t)
			}
			t.Parallel()
			w := newWorld(t, "", dialect)
			w.projectWith("go", "python", "spring")
		})
	}
}
