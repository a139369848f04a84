package consumer

import (
	"cmp"
	"database/sql"
	"errors"
	"fmt"
	"log/slog"
	"regexp"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/postrider/postrider/inbox"
	"github.com/postrider/postrider/internal/backlog"
	"github.com/postrider/postrider/outbox"
)

// Policy says what happens to a key's later events when one of its events has no attempts left.
type Policy int

// The policies.
const (
	// Park dead-letters the event, and the key's later events too, until it is replayed or discarded.
	Park Policy = iota
	// Hold retries the event without limit while its key waits. Other keys continue until the waiting events fill the
	// partition's share of Options.MaxBufferedBytes.
	Hold
	// Skip dead-letters the event, and continues with the key's later events.
	Skip
)

func (p Policy) String() string { return [...]string{"park", "hold", "skip"}[p] }

// Start says where a group begins to read a partition for which it has no committed offset.
type Start int

// The starts.
const (
	// Earliest begins with the oldest record, in new partitions too.
	Earliest Start = iota
	// Latest begins with what is written from now on, and logs which partitions it does that for. A saved position wins.
	Latest
)

// OffsetLost says what happens when the group's committed offset no longer exists in the partition, or the log is
// truncated below what was already read. It also applies to a topic that is recreated while the consumer runs, if records
// are known to be unread or offsets may identify events; otherwise the new topic is read from its start.
type OffsetLost int

// The policies for lost offsets.
const (
	// StopOnLoss makes a partition whose unread records have expired wait for `postrider inbox backfill` or `resume`. Other losses end Run
	// with an error. The consumer keeps each partition's position in inbox_watermarks, and reads again from there if Kafka's
	// offset is ahead of it, as after a restore.
	StopOnLoss OffsetLost = iota
	// ContinueOnLoss logs the same and goes on with the oldest record there is, or at the point of truncation
	// if the broker reports one. It keeps no positions, so it suits a group whose members have separate databases.
	ContinueOnLoss
)

// NoDeadLetters is the Options.DeadLetterTopic that holds failed events instead, as the Hold policy does.
const NoDeadLetters = "-"

// Retry describes the attempts that a failing event gets before it moves to a retry or dead-letter topic. The delays grow by
// Factor from Initial to Max, and each is shortened at random by up to the fraction Jitter. An unavailable database or
// Kafka is retried with the same delays, but at least every 10s.
type Retry struct {
	Attempts int           // including the first. Defaults to 3
	Initial  time.Duration // defaults to 100ms
	Max      time.Duration // defaults to 10s
	Factor   float64       // defaults to 2
	Jitter   float64       // 0 to 1. Defaults to 0.2
}

// PatientRetry outlasts a rolling deploy or an outage of another service: an event gets 40 attempts in about 14 minutes,
// while only its key waits. It is the default, except with RetryTopics or Hold.
func PatientRetry() Retry { return Retry{Attempts: 40, Max: 30 * time.Second} }

func (r Retry) withDefaults() Retry {
	setDefault(&r.Attempts, 3)
	setDefault(&r.Initial, 100*time.Millisecond)
	setDefault(&r.Max, 10*time.Second)
	setDefault(&r.Factor, 2)
	setDefault(&r.Jitter, 0.2)
	return r
}

func (r Retry) backoff() backlog.Backoff {
	return backlog.Backoff{Initial: r.Initial, Max: r.Max, Factor: r.Factor, Jitter: r.Jitter}
}

// RetryTopic is a topic where events wait for a later attempt without holding up the partition.
type RetryTopic struct {
	Topic string        // defaults to "<group>.retry.<n>", n from 1
	Delay time.Duration // from when the event was written there. Required
}

// CreateTopics describes the dead-letter and retry topics that the consumer creates.
type CreateTopics struct {
	Partitions        int32 // 0 or -1 is the brokers' default
	ReplicationFactor int16 // 0 or -1 is the brokers' default, but at least 3 if there are three brokers
}

// Options describe a consumer. Group, Topics, Kafka, DB, Dialect and one of the three handlers are required.
type Options struct {
	Group  string   // the consumer group; all of its members must have the same Topics
	Topics []string // the topics to read; regular expressions if Kafka has kgo.ConsumeRegex

	// Kafka holds the client's options: kgo.SeedBrokers, and TLS or SASL if needed. The consumer sets the group, topics,
	// isolation, offsets and callbacks itself, and refuses kgo.BlockRebalanceOnPoll. Its defaults are the cooperative-sticky
	// balancer, a retry backoff from 100ms to 2s, a dial timeout of 5s and a fetch wait of 500ms.
	Kafka []kgo.Opt

	DB        *sql.DB        // the database of the handler and the inbox; on PostgreSQL, consumerpgx.Open is fastest
	Dialect   outbox.Dialect // its SQL dialect
	TxOptions *sql.TxOptions // for each transaction; defaults to the driver's

	Handler Handler // usually from Types
	// BatchHandler replaces Handler, and gets up to Batch events in one call. With a Fence, it gets one at a time.
	BatchHandler BatchHandler
	// StatementHandler replaces Handler, and returns statements instead of executing them.
	StatementHandler StatementHandler
	// Pipeline, if set to consumerpgx.Pipeline, sends a StatementHandler's whole transaction in one round trip. It is not
	// used with TxOptions or a Fence, nor for duplicates and retries.
	Pipeline Pipeline
	// PipelineDepth is how many transactions may share a round trip if Batch is 1 and there is a backlog. Defaults to 8.
	PipelineDepth int

	// Decrypt returns the payload that handlers receive; use protect.EncryptionKeys.Decrypt. It is
	// called concurrently and must not modify its argument. Retry and dead-letter topics keep the
	// original record. An error fails the event with ClassUndecodable. Tombstones are not passed to it. If it changes a
	// payload, logs and dead letters get only the type of the handler's error; Hooks.Start still gets the error itself.
	Decrypt func(eventID string, payload []byte) ([]byte, error)

	// ID says where records carry their event id, and what becomes of one without.
	ID inbox.IDSource
	// TypeHeaders are the headers that may hold the event type, in order of preference. If none does, the type is taken
	// from the relay's envelope, or from a field of one of these names beside the payload. Defaults to event_type,
	// ce_type and eventType.
	TypeHeaders []string
	// PayloadColumns says whether members beside a value's "payload" are the relay's record.value.fields, or the event's own.
	// If it is nil, such a value is undecodable, unless the handler takes a map or has a field for "payload".
	PayloadColumns *bool
	// Inbox describes the inbox table. The zero value is inbox_events.
	Inbox inbox.Options
	// Fence replaces the inbox table with another way to detect duplicates: inbox.BusinessKey or inbox.Watermark.
	Fence inbox.Fence
	// InboxRetention is the age at which you prune the inbox, if you do. It deletes nothing, but the consumer warns at
	// startup if a topic keeps its records for longer.
	InboxRetention time.Duration
	// ParkedTable lists the events that are in a retry or dead-letter topic. Hold does not use it. Defaults to inbox_parked.
	// Its schema is also that of inbox_watermarks, which holds the group's positions.
	ParkedTable string

	// Concurrency is how many handlers may run at once in each partition, never two for one key. Defaults to 4.
	Concurrency int
	// KeylessUnordered lets records with a null key run concurrently. By default, those of a partition run in order.
	KeylessUnordered bool
	// MaxConcurrency is how many handlers may run at once in all partitions. Each holds a connection, so pass the same number
	// to DB.SetMaxIdleConns. It defaults to 32, but the consumers of a limited pool then together use at most three quarters
	// of it. One of several may use that share less one connection, and always at least one. An explicit value is always
	// obeyed. If it would leave the pool no free connection, the others' share shrinks by one.
	MaxConcurrency int
	// Batch is how many events, of any partitions, may share a transaction. If an event fails or takes over 5s (a sixth of a
	// higher SlowHandler), the batch is rolled back and split, so the handlers of its other events run again.
	// Defaults to 1, or to 100 with a BatchHandler. The limit is 1000.
	Batch int

	Retry       Retry        // PatientRetry, if no field is set, and there are neither RetryTopics nor Hold
	RetryTopics []RetryTopic // defaults to none
	// CreateTopics says how missing dead-letter and retry topics are created. Defaults to its zero value.
	CreateTopics    *CreateTopics
	DeadLetterTopic string // defaults to "<group>.dead"; NoDeadLetters for none
	OnFailure       Policy // defaults to Park

	Start      Start      // defaults to Earliest
	OffsetLost OffsetLost // defaults to StopOnLoss

	// MaxBufferedBytes limits the memory for unfinished records, and is shared evenly among the partitions. One whose share
	// is full is not fetched until half of it is free. Events that are being retried may also use what the other partitions leave.
	// The running consumers of a process that do not set it divide 64 MiB. A compressed batch of records may unpack to this
	// size, or to 64 MiB if that is more. A larger one stops its partition.
	MaxBufferedBytes int
	// RevokeTimeout is how long a rebalance waits for running handlers before their context ends.
	// Defaults to 30s; the group's rebalance timeout is set 30s above it.
	RevokeTimeout time.Duration
	// HandlerTimeout ends the context of a handler that runs longer. That uses an attempt, but if it interrupts a statement,
	// TimeoutGrace applies first. It never interrupts a COMMIT. Defaults to none: a long handler does not lose the group.
	HandlerTimeout time.Duration
	// TimeoutGrace is how long an event is retried without using attempts after an error that either it or the database
	// can have caused: a statement or transaction timeout, a cancellation, a protocol error, a stale prepared statement or
	// a lack of memory. Make it longer than the locks of your migrations. It runs from the event's first such error, and
	// starts again after a restart or a rebalance. Defaults to 15 minutes; a negative value means no limit.
	TimeoutGrace time.Duration
	// SlowHandler is how long a handler may run before it is logged. After that time, but at least 30s, Ready reports
	// whatever stands still, a waiting key counts as blocked, and the consumer checks for dead connections. Defaults to 30s.
	SlowHandler time.Duration
	// CommitInterval is how often offsets are committed, always after the database. Defaults to 1s. Positions are saved
	// as often, and at least every second.
	CommitInterval time.Duration
	// ShutdownTimeout is how long Run waits for running handlers once its context has ended. It then cancels them, but lets
	// a COMMIT or a pipeline continue in the background. Defaults to 30s.
	ShutdownTimeout time.Duration
	// InstanceID makes the consumer a static member, which keeps its partitions if it restarts within the session timeout.
	InstanceID string

	Logger *slog.Logger // defaults to slog.Default()
	Hooks  Hooks

	ownFence      bool // The consumer has made the fence from Inbox.
	standardInbox bool // The fence is inbox_events as Postrider creates it.
	sharesBudget  bool // MaxBufferedBytes is the default.
}

const minBufferedBytes = 1 << 20

var defaultTypeHeaders = []string{"event_type", "ce_type", "eventType"}

var topicName = regexp.MustCompile(`^[\w.-]{1,249}$`)

func (o Options) withDefaults() Options {
	setDefault(&o.ParkedTable, "inbox_parked")
	setDefault(&o.DeadLetterTopic, o.Group+".dead")
	setDefault(&o.Concurrency, 4)
	setDefault(&o.TimeoutGrace, 15*time.Minute)
	if o.BatchHandler != nil {
		setDefault(&o.Batch, 100)
	}
	setDefault(&o.Batch, 1)
	setDefault(&o.PipelineDepth, 8)
	o.sharesBudget = o.MaxBufferedBytes == 0
	setDefault(&o.MaxBufferedBytes, 64<<20)
	setDefault(&o.RevokeTimeout, 30*time.Second)
	setDefault(&o.SlowHandler, 30*time.Second)
	setDefault(&o.CommitInterval, time.Second)
	setDefault(&o.ShutdownTimeout, 30*time.Second)
	setDefault(&o.CreateTopics, &CreateTopics{})
	if len(o.RetryTopics) == 0 && o.OnFailure != Hold { // Retry topics provide the wait, and Hold reports its event early.
		setDefault(&o.Retry, PatientRetry())
	}
	o.Retry = o.Retry.withDefaults()
	o.RetryTopics = slices.Clone(o.RetryTopics)
	for i := range o.RetryTopics {
		setDefault(&o.RetryTopics[i].Topic, fmt.Sprintf("%s.retry.%d", o.Group, i+1))
	}
	if o.TypeHeaders == nil {
		o.TypeHeaders = defaultTypeHeaders
	}
	if o.Hooks.Handled == nil {
		o.Hooks.Handled = func(string, string, Result, time.Duration) {}
	}
	o.Logger = cmp.Or(o.Logger, slog.Default()).With("group", o.Group)
	return o
}

func setDefault[T comparable](field *T, value T) { *field = cmp.Or(*field, value) }

// check reports everything that is wrong with options whose defaults are filled in.
func (o Options) check() error {
	var errs []error
	bad := func(wrong bool, format string, args ...any) {
		if wrong {
			errs = append(errs, fmt.Errorf(format, args...))
		}
	}
	bad(o.Group == "", "Options.Group is empty")
	bad(len(o.Topics) == 0, "Options.Topics is empty")
	bad(o.DB == nil, "Options.DB is nil")
	handlers := 0
	for _, set := range []bool{o.Handler != nil, o.BatchHandler != nil, o.StatementHandler != nil} {
		if set {
			handlers++
		}
	}
	bad(handlers == 0, "Options.Handler is nil")
	bad(handlers > 1, "Options.Handler, BatchHandler and StatementHandler: %d of them are set; set only one", handlers)
	bad(o.Pipeline != nil && o.StatementHandler == nil, "Options.Pipeline requires Options.StatementHandler, which is nil")
	_, err := outbox.ParseDialect(string(o.Dialect))
	bad(err != nil, "Options.Dialect: %w", err)
	_, err = outbox.SplitTable(o.ParkedTable)
	bad(err != nil, "Options.ParkedTable: %w", err)
	bad(o.Concurrency < 0 || o.MaxConcurrency < 0, "Options.Concurrency and MaxConcurrency: must not be negative, got %d and %d", o.Concurrency, o.MaxConcurrency)
	bad(o.Batch < 0 || o.Batch > maxBatch, "Options.Batch: %d is not between 1 and %d", o.Batch, maxBatch)
	bad(o.PipelineDepth < 0 || o.PipelineDepth > maxBatch, "Options.PipelineDepth: %d is not between 1 and %d", o.PipelineDepth, maxBatch)
	bad(o.MaxBufferedBytes < minBufferedBytes, "Options.MaxBufferedBytes: %d is below 1 MiB", o.MaxBufferedBytes)
	bad(o.Retry.Attempts < 1 || o.Retry.Factor < 1 || o.Retry.Jitter < 0 || o.Retry.Jitter > 1 || o.Retry.Initial < 0 || o.Retry.Max < o.Retry.Initial,
		"Options.Retry: attempts and factor must be at least 1, jitter between 0 and 1, and the maximum delay at least the initial delay")
	err = o.ID.Err()
	bad(err != nil, "Options.ID: %w", err)
	bad(o.OnFailure < Park || o.OnFailure > Skip, "Options.OnFailure: unknown policy %d", int(o.OnFailure))
	bad(o.OnFailure == Hold && len(o.RetryTopics) > 0, "Options.RetryTopics: cannot be used with the Hold policy, which retries a failed event in place")
	own := []string{o.DeadLetterTopic}
	for i, r := range o.RetryTopics {
		bad(r.Delay <= 0, "Options.RetryTopics: %s has no delay", r.Topic)
		bad(i > 0 && r.Delay < o.RetryTopics[i-1].Delay, "Options.RetryTopics: the delay of %s is shorter than the previous topic's", r.Topic)
		own = append(own, r.Topic)
	}
	used := append(slices.Clone(own), o.replayTopic())
	for _, t := range used {
		bad(slices.Contains(o.Topics, t), "Options.Topics: %s is reserved for this group's failed events", t)
	}
	if o.holds() {
		used = own[1:]
	}
	for _, t := range used {
		bad(!topicName.MatchString(t) || t == "." || t == "..", "Options.Group: %q is not a valid topic name for failed events (up to 249 letters, digits, '.', '_' or '-'); "+
			"rename the group, set the name explicitly if it is a dead-letter or retry topic, or set OnFailure to Hold", t)
	}
	slices.Sort(own)
	bad(len(slices.Compact(own)) != 1+len(o.RetryTopics), "Options.RetryTopics: a topic is listed twice")
	for _, d := range []time.Duration{o.RevokeTimeout, o.HandlerTimeout, o.SlowHandler, o.CommitInterval, o.ShutdownTimeout, o.InboxRetention} {
		bad(d < 0, "Options: negative duration %s", d)
	}
	return errors.Join(errs...)
}

// maxBatch keeps the statement that takes a batch within every database's limit of parameters.
const maxBatch = 1000

// replayTopic is where `postrider deadletters replay` writes what the group is to read again.
func (o *Options) replayTopic() string { return o.Group + ".replay" }

// holds says whether a failed event waits in its place.
func (o *Options) holds() bool { return o.OnFailure == Hold || o.DeadLetterTopic == NoDeadLetters }
