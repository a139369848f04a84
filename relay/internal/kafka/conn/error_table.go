package conn

import (
	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/postrider/postrider/internal/base/diagnosis"
	"github.com/postrider/postrider/relay/internal/event"
)

// meaning is what an error means for a record that was to be written.
type meaning struct {
	class event.Class
	// batch is set if the broker rejects a whole batch for what may be a single record. The sender bisects the batch, and
	// reports only the record that is rejected alone.
	batch bool
	// perTopic is set if the cause may be one topic's settings or policy. Its records are then ClassUnavailable, so that
	// those of other topics do not wait for an operator.
	perTopic bool
	// grace is set if the topic may still be created; see Options.UnknownTopicGrace.
	grace bool
	hint  diagnosis.Text
}

// Hints that other packages use. Conn.Hint fills in their placeholders.
const (
	HintCluster  = "publishing resumes when the cluster recovers"
	HintCreating = "the relay creates missing topics and retries; if this continues, check the cluster's controller"
	HintName     = "topic names have 1 to 249 letters, digits, '.', '_' or '-'"
)

// HintTopicACL is the remedy for a topic that the client may not write. See Conn.Hint.
var HintTopicACL = diagnosis.Say("add the ACL: ").
	Run("kafka-acls.sh --bootstrap-server {servers} --add --allow-principal '{principal}' --operation Write --operation Describe --topic '{topic}'")

const (
	hintProducer   = "the producer restarts automatically with a new producer id"
	hintUnexpected = "unexpected error for a produce request; check the broker's log"
)

var (
	hintCreate = diagnosis.Say("if the name is wrong, correct the configuration, or, if the row has that name, run ").Run("postrider events retry EVENT_ID --to-topic NAME").
			Say("; if the name is right, create it: ").Run("kafka-topics.sh --bootstrap-server {servers} --create --topic '{topic}' --partitions 12 --replication-factor {replicas}").
			Say("; or set relay.create_topics.partitions and .replication_factor; then, if events are already DEAD, run ").
			Run("postrider events retry --status DEAD --error 'UNKNOWN_TOPIC_OR_PARTITION: topic {topic}:'")
	hintLimit = diagnosis.Say("raise the topic's max.message.bytes, then run ").Run("postrider events retry EVENT_ID").Say("; or ").Run("retry with --to-topic NAME")
)

var (
	clusterOutage   = meaning{class: event.ClassUnavailable, hint: diagnosis.Say(HintCluster)}
	producerRestart = meaning{class: event.ClassUnavailable, hint: diagnosis.Say(hintProducer)}
	badSetup        = meaning{class: event.ClassRelay, hint: diagnosis.Say("check the kafka section of the configuration")}
	badTopicSetup   = meaning{class: event.ClassRelay, perTopic: true, hint: diagnosis.Say("check the topic's configuration and the kafka section of the relay's configuration")}
	topicDenied     = meaning{class: event.ClassUnavailable, hint: HintTopicACL}
	clusterDenied   = meaning{class: event.ClassRelay, hint: diagnosis.Say("add the ACL: ").
			Run("kafka-acls.sh --bootstrap-server {servers} --add --allow-principal '{principal}' --operation IdempotentWrite --cluster")}
	missingTopic   = meaning{class: event.ClassPermanent, grace: true, hint: hintCreate}
	tooLarge       = meaning{class: event.ClassPermanent, batch: true, hint: hintLimit}
	badRecord      = meaning{class: event.ClassPermanent, batch: true, hint: diagnosis.Say("check the broker's log for why the record was rejected")}
	maybeTransient = meaning{class: event.ClassRetriable, batch: true, hint: diagnosis.Say("check the broker's log for the cause")}
	aboveSegment   = meaning{class: event.ClassPermanent, batch: true,
		hint: diagnosis.Say("raise the topic's segment.bytes, then run ").Run("postrider events retry EVENT_ID").Say("; or ").Run("retry with --to-topic NAME")}
	badEventTime = meaning{class: event.ClassPermanent, batch: true,
		hint: diagnosis.Say("fix the row, or raise the topic's message.timestamp.after.max.ms or message.timestamp.before.max.ms, then run ").Run("postrider events retry EVENT_ID")}
	// Azure Event Hubs reports a codec that it lacks as an unsupported message format.
	badFormat = meaning{class: event.ClassRelay, perTopic: true,
		hint: diagnosis.Say("set kafka.compression.type to none or to a codec that the cluster accepts; if it is none, check the topic's compression.type and message.format.version")}
	// unexpected is for codes that a Produce request should not get. They say nothing about the record.
	unexpected = meaning{class: event.ClassUnavailable, hint: diagnosis.Say(hintUnexpected)}
)

// meanings has every error code of the protocol. A test fails if the client library knows one that is missing.
var meanings = map[*kerr.Error]meaning{
	// The broker rejects a record, or the batch that holds it.
	kerr.MessageTooLarge:    tooLarge,
	kerr.RecordListTooLarge: aboveSegment,
	kerr.InvalidRecord:      badRecord,
	kerr.CorruptMessage:     maybeTransient, // It was damaged in transit, or the broker cannot parse it.
	kerr.UnknownServerError: maybeTransient,

	// The broker rejects a topic.
	kerr.UnknownTopicOrPartition:  missingTopic,
	kerr.InvalidTopicException:    {class: event.ClassPermanent, hint: diagnosis.Say(HintName)},
	kerr.TopicAuthorizationFailed: topicDenied,
	kerr.UnknownTopicID:           {class: event.ClassUnavailable, hint: diagnosis.Say("the topic was deleted and recreated; the relay refreshes its metadata automatically")},
	kerr.InconsistentTopicID:      {class: event.ClassUnavailable, hint: diagnosis.Say("the topic was deleted and recreated; the relay refreshes its metadata automatically")},

	// The cluster is temporarily unavailable.
	kerr.LeaderNotAvailable:           clusterOutage,
	kerr.NotLeaderForPartition:        clusterOutage,
	kerr.RequestTimedOut:              clusterOutage,
	kerr.BrokerNotAvailable:           clusterOutage,
	kerr.ReplicaNotAvailable:          clusterOutage,
	kerr.StaleControllerEpoch:         clusterOutage,
	kerr.NetworkException:             clusterOutage,
	kerr.CoordinatorLoadInProgress:    clusterOutage,
	kerr.CoordinatorNotAvailable:      clusterOutage,
	kerr.NotCoordinator:               clusterOutage,
	kerr.NotEnoughReplicas:            {class: event.ClassUnavailable, hint: diagnosis.Say("fewer replicas are in sync than min.insync.replicas requires; restore the unavailable brokers")},
	kerr.NotEnoughReplicasAfterAppend: {class: event.ClassUnavailable, hint: diagnosis.Say("fewer replicas are in sync than min.insync.replicas requires; restore the unavailable brokers")},
	kerr.NotController:                clusterOutage,
	kerr.KafkaStorageError:            {class: event.ClassUnavailable, hint: diagnosis.Say("the broker has a disk error; check its log")},
	kerr.LogDirNotFound:               clusterOutage,
	kerr.ReassignmentInProgress:       clusterOutage,
	kerr.ListenerNotFound:             clusterOutage,
	kerr.FencedLeaderEpoch:            clusterOutage,
	kerr.UnknownLeaderEpoch:           clusterOutage,
	kerr.StaleBrokerEpoch:             clusterOutage,
	kerr.OffsetNotAvailable:           clusterOutage,
	kerr.PreferredLeaderNotAvailable:  clusterOutage,
	kerr.EligibleLeadersNotAvailable:  clusterOutage,
	kerr.ElectionNotNeeded:            clusterOutage,
	kerr.ThrottlingQuotaExceeded:      {class: event.ClassUnavailable, hint: diagnosis.Say("the client exceeded its quota; raise the quota, or wait")},
	kerr.NewLeaderElected:             clusterOutage,
	kerr.RebootstrapRequired:          clusterOutage,
	kerr.OperationNotAttempted:        clusterOutage,
	kerr.UnknownControllerID:          clusterOutage,
	kerr.BrokerIDNotRegistered:        clusterOutage,
	kerr.ControllerIDNotRegistered:    clusterOutage,

	// The producer's id, epoch or sequence numbers are no longer valid.
	kerr.OutOfOrderSequenceNumber: producerRestart,
	kerr.DuplicateSequenceNumber:  producerRestart,
	kerr.InvalidProducerEpoch:     producerRestart,
	kerr.UnknownProducerID:        producerRestart,
	kerr.InvalidProducerIDMapping: producerRestart,
	kerr.ProducerFenced:           producerRestart,
	kerr.InvalidTxnState:          producerRestart,
	kerr.ConcurrentTransactions:   producerRestart,
	kerr.TransactionAbortable:     producerRestart,

	// The relay's configuration or ACLs are wrong.
	kerr.ClusterAuthorizationFailed:         clusterDenied,
	kerr.TransactionalIDAuthorizationFailed: clusterDenied,
	kerr.SaslAuthenticationFailed:           {class: event.ClassRelay, hint: diagnosis.Say("check sasl.mechanism, user and password")},
	kerr.UnsupportedSaslMechanism:           {class: event.ClassRelay, hint: diagnosis.Say("set sasl.mechanism to one that the broker's listener offers")},
	kerr.IllegalSaslState:                   {class: event.ClassRelay, hint: diagnosis.Say("the listener expects a different authentication method; check security.protocol and sasl.mechanism")},
	kerr.UnsupportedVersion:                 {class: event.ClassRelay, hint: diagnosis.Say("the broker does not support this protocol version; check that it runs a supported version of Kafka")},
	kerr.InvalidRequiredAcks:                badTopicSetup,
	kerr.InvalidRequest:                     {class: event.ClassRelay, perTopic: true, hint: diagnosis.Say("the broker rejected the request as invalid; check that it runs a supported version of Kafka")},
	kerr.InvalidTimestamp:                   {class: event.ClassRelay, perTopic: true, hint: diagnosis.Say("record timestamps come from this host; compare its clock with the brokers' clocks, and check the topic's message.timestamp settings")},
	kerr.UnsupportedCompressionType:         badFormat,
	kerr.UnsupportedForMessageFormat:        badFormat,
	kerr.PolicyViolation:                    {class: event.ClassRelay, perTopic: true, hint: diagnosis.Say("a cluster policy rejected the request; contact the cluster's operators")},
	kerr.SecurityDisabled:                   badSetup,
	kerr.MismatchedEndpointType:             {class: event.ClassRelay, hint: diagnosis.Say("bootstrap.servers points to a controller; list brokers instead")},
	kerr.UnsupportedEndpointType:            {class: event.ClassRelay, hint: diagnosis.Say("bootstrap.servers points to a controller; list brokers instead")},
	kerr.PrincipalDeserializationFailure:    badSetup,
	kerr.InvalidPrincipalType:               badSetup,
	kerr.InconsistentClusterID:              {class: event.ClassRelay, hint: diagnosis.Say("bootstrap.servers lists brokers from different clusters")},
	kerr.DelegationTokenAuthDisabled:        badSetup,
	kerr.DelegationTokenNotFound:            badSetup,
	kerr.DelegationTokenOwnerMismatch:       badSetup,
	kerr.DelegationTokenRequestNotAllowed:   badSetup,
	kerr.DelegationTokenAuthorizationFailed: badSetup,
	kerr.DelegationTokenExpired:             {class: event.ClassRelay, hint: diagnosis.Say("renew the delegation token")},

	// A topic cannot be created.
	kerr.TopicAlreadyExists:       clusterOutage, // Another client has just created it.
	kerr.InvalidPartitions:        badTopicSetup,
	kerr.InvalidReplicationFactor: {class: event.ClassRelay, perTopic: true, hint: diagnosis.Say("the replication factor for new topics exceeds the number of brokers")},
	kerr.InvalidReplicaAssignment: badTopicSetup,
	kerr.InvalidConfig:            badTopicSetup,

	// These are responses to other requests.
	kerr.GroupAuthorizationFailed:               unexpected,
	kerr.OffsetOutOfRange:                       unexpected,
	kerr.InvalidFetchSize:                       unexpected,
	kerr.OffsetMetadataTooLarge:                 unexpected,
	kerr.IllegalGeneration:                      unexpected,
	kerr.InconsistentGroupProtocol:              unexpected,
	kerr.InvalidGroupID:                         unexpected,
	kerr.UnknownMemberID:                        unexpected,
	kerr.InvalidSessionTimeout:                  unexpected,
	kerr.RebalanceInProgress:                    unexpected,
	kerr.InvalidCommitOffsetSize:                unexpected,
	kerr.InvalidTransactionTimeout:              unexpected,
	kerr.TransactionalIDNotFound:                unexpected,
	kerr.TransactionCoordinatorFenced:           unexpected,
	kerr.NonEmptyGroup:                          unexpected,
	kerr.GroupIDNotFound:                        unexpected,
	kerr.FetchSessionIDNotFound:                 unexpected,
	kerr.InvalidFetchSessionEpoch:               unexpected,
	kerr.TopicDeletionDisabled:                  unexpected,
	kerr.MemberIDRequired:                       unexpected,
	kerr.GroupMaxSizeReached:                    unexpected,
	kerr.FencedInstanceID:                       unexpected,
	kerr.NoReassignmentInProgress:               unexpected,
	kerr.GroupSubscribedToTopic:                 unexpected,
	kerr.UnstableOffsetCommit:                   unexpected,
	kerr.ResourceNotFound:                       unexpected,
	kerr.DuplicateResource:                      unexpected,
	kerr.UnacceptableCredential:                 unexpected,
	kerr.InconsistentVoterSet:                   unexpected,
	kerr.InvalidUpdateVersion:                   unexpected,
	kerr.FeatureUpdateFailed:                    unexpected,
	kerr.SnapshotNotFound:                       unexpected,
	kerr.PositionOutOfRange:                     unexpected,
	kerr.DuplicateBrokerRegistration:            unexpected,
	kerr.FetchSessionTopicIDError:               unexpected,
	kerr.IneligibleReplica:                      unexpected,
	kerr.OffsetMovedToTieredStorage:             unexpected,
	kerr.FencedMemberEpoch:                      unexpected,
	kerr.UnreleasedInstanceID:                   unexpected,
	kerr.UnsupportedAssignor:                    unexpected,
	kerr.StaleMemberEpoch:                       unexpected,
	kerr.UnknownSubscriptionID:                  unexpected,
	kerr.TelemetryTooLarge:                      unexpected,
	kerr.InvalidRegistration:                    unexpected,
	kerr.InvalidRecordState:                     unexpected,
	kerr.ShareSessionNotFound:                   unexpected,
	kerr.InvalidShareSessionEpoch:               unexpected,
	kerr.FencedStateEpoch:                       unexpected,
	kerr.InvalidVoterKey:                        unexpected,
	kerr.DuplicateVoter:                         unexpected,
	kerr.VoterNotFound:                          unexpected,
	kerr.InvalidRegularExpression:               unexpected,
	kerr.StreamsInvalidTopology:                 unexpected,
	kerr.StreamsInvalidTopologyEpoch:            unexpected,
	kerr.StreamsTopologyFenced:                  unexpected,
	kerr.ShareSessionLimitReached:               unexpected,
	kerr.GroupDeletionFailed:                    unexpected,
	kerr.StreamsTopologyDescriptionUpdateFailed: unexpected,
}
