package consumer

import (
	"database/sql"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/postrider/postrider/inbox"
	"github.com/postrider/postrider/outbox"
)

// Policy says what becomes of the later events of a key when one of them fails for good.
type Policy int

// The policies.
const (
	// Park sends the event to the dead letters and later events of its key after it, until it is
	// replayed or discarded. Other keys go on.
	Park Policy = iota
	// Hold keeps the event and its key waiting, with retries for ever. Other keys go on until
	// the waiting events fill the partition's share of Options.MaxBufferedBytes.
	Hold
	// Skip sends the event to the dead letters and goes on with its key.
	Skip
)

func (p Policy) String() string { return [...]string{"park", "hold", "skip"}[p] }

// Start says where a group begins to read a partition for which it has no committed offset.
type Start int

// The starts.
const (
	// Earliest begins with the oldest record, in new partitions too.
	Earliest Start = iota
	// Latest begins with what is written from now on, and logs which partitions it does that for.
	Latest
)

// OffsetLost says what happens when the group's committed offset no longer exists in the partition, or the log is
// truncated below what was already read. It also applies to a topic that is recreated while the consumer runs, if records
// are known to be unread or offsets may identify events; otherwise the new topic is read from its start.
type OffsetLost int

// The policies for lost offsets.
const (
	// StopOnLoss ends Run with an error that counts the records that are gone.
	StopOnLoss OffsetLost = iota
	// ContinueOnLoss logs the same and goes on with the oldest record there is, or at the point of truncation
	// if the broker reports one.
	ContinueOnLoss
)

// NoDeadLetters as Options.DeadLetterTopic says that there is none: an event that fails for good is
// held.
const NoDeadLetters = "-"

// Retry describes attempts in place, before anything else is done about a failing event. The waits
// grow by Factor from Initial to Max; each is shortened by up to the share Jitter, at random. The same waits, but
// none above 10s, lie between attempts at what is away: the database, Kafka, a topic that is missing.
type Retry struct {
	Attempts int           // including the first. Defaults to 3
	Initial  time.Duration // defaults to 100ms
	Max      time.Duration // defaults to 10s
	Factor   float64       // defaults to 2
	Jitter   float64       // 0 to 1. Defaults to 0.2
}

// PatientRetry outlasts an outage of another service, without retry topics: an event gets 40 attempts in about 14 minutes,
// while only its key waits. The default Retry gives up after three attempts, in less than a second.
func PatientRetry() Retry { return Retry{Attempts: 40, Max: 30 * time.Second} }

// RetryTopic is a topic where events wait for a later attempt without holding up the partition.
type RetryTopic struct {
	Topic string        // defaults to "<group>.retry.<n>", n from 1
	Delay time.Duration // from when the event was written there. Required
}

// Options describe a consumer. Group, Topics, DB, Dialect and one of the three handlers are required, and Kafka
// must say where the brokers are; the rest has defaults.
type Options struct {
	Group  string   // the consumer group, and the inbox's group
	Topics []string // the topics to read

	// Kafka holds the client's seeds, TLS, SASL and whatever else the caller decides. The consumer sets
	// group, topics, isolation, offsets and callbacks itself; the balancer is cooperative-sticky unless
	// one is named here. With a client library that has it, kgo.ServerSideBalancer may be named. kgo.RetryBackoffFn
	// defaults to 100ms, doubled up to 2s with a fifth more or less at random, kgo.DialTimeout to 5s, kgo.FetchMaxWait to 500ms.
	// kgo.BlockRebalanceOnPoll is refused.
	Kafka []kgo.Opt

	DB        *sql.DB        // the database that the handler changes; it holds the inbox. On PostgreSQL consumerpgx.Open makes it quicker
	Dialect   outbox.Dialect // its SQL
	TxOptions *sql.TxOptions // for each transaction. Defaults to the driver's own

	Handler Handler // or Types(On[OrderCreated](...), ...)
	// BatchHandler stands in for Handler: it gets up to Batch events at once. Fences other than the inbox table
	// (Fence) tell one event at a time, and so it gets them.
	BatchHandler BatchHandler
	// StatementHandler stands in for Handler: it returns the statements that it wants executed.
	StatementHandler StatementHandler
	// Pipeline sends what a StatementHandler wants, the notes in the inbox and the commit in one round trip:
	// consumerpgx.Pipeline, with the driver of pgx. With TxOptions, with another Fence than the table, and for what was
	// applied before or fails, it is a statement after the other all the same. Defaults to none.
	Pipeline Pipeline
	// PipelineDepth is how many transactions a Pipeline gets at once where Batch is 1 and more events wait than handlers may
	// run. Defaults to 8.
	PipelineDepth int

	// Decrypt returns the payload that handlers receive; use protect.EncryptionKeys.Decrypt. It is
	// called concurrently and must not modify its argument. Retry and dead-letter topics keep the
	// original record. An error fails the event with ClassUndecodable. Tombstones are not passed to it.
	Decrypt func(eventID string, payload []byte) ([]byte, error)

	// ID says where records carry their event id, and what becomes of one without.
	ID inbox.IDSource
	// TypeHeaders are the headers that may hold the event type, in order of preference. If none does, the type is taken
	// from the relay's envelope, or from a field of one of these names beside the payload. Defaults to event_type,
	// ce_type and eventType.
	TypeHeaders []string
	// Inbox describes the inbox table; the zero value is the product's own.
	Inbox inbox.Options
	// Fence tells repetitions in another way than by the inbox table: inbox.BusinessKey or
	// inbox.Watermark. Defaults to the table.
	Fence inbox.Fence
	// InboxRetention is how long notes stay in the inbox when something prunes it. At start it is compared
	// with how long the topics keep records; a warning says when a record may outlive its note. Defaults
	// to 0: nothing prunes.
	InboxRetention time.Duration
	// ParkedTable notes the events that went to a retry topic or to the dead letters. The policy Hold
	// does not use it. Defaults to inbox_parked.
	ParkedTable string

	// Concurrency is how many handlers run side by side within a partition, never two for one key.
	// Defaults to 4.
	Concurrency int
	// KeylessUnordered lets records without a key (null, not empty) be handled side by side too, in no order.
	// Defaults to false: those of a partition are handled one after the other, as if they had one key.
	KeylessUnordered bool
	// MaxConcurrency bounds the handlers of all partitions, and so the database connections in use. Let the pool keep
	// as many (DB.SetMaxIdleConns): database/sql keeps two, and opens the others again and again. Defaults to 32.
	MaxConcurrency int
	// Batch is how many events one transaction may hold, of one partition or of several. Their handlers run one after
	// the other. A failing one takes nothing with it: its transaction is done again with a savepoint for each event.
	// One that takes over 5s (a sixth of a higher SlowHandler) has its context canceled, and the events get a transaction each.
	// Defaults to 1, with BatchHandler to 100.
	Batch int

	Retry       Retry
	RetryTopics []RetryTopic // defaults to none
	// CreateTopics makes the dead-letter and the retry topics where they are missing. Defaults to nil: they must
	// exist, and Ready says which do not.
	CreateTopics    *CreateTopics
	DeadLetterTopic string // defaults to "<group>.dead"; NoDeadLetters for none
	OnFailure       Policy // defaults to Park

	Start      Start      // defaults to Earliest
	OffsetLost OffsetLost // defaults to StopOnLoss

	// MaxBufferedBytes bounds the records in memory that are not yet done, shared evenly among the
	// partitions; one whose share is full is not fetched until half of it is free. Defaults to 64 MiB.
	MaxBufferedBytes int
	// RevokeTimeout is how long a rebalance waits for running handlers before their context ends.
	// Defaults to 30s; the group's rebalance timeout is set 30s above it.
	RevokeTimeout time.Duration
	// HandlerTimeout ends the context of a handler that runs longer. That counts as a failure, unless the handler was waiting
	// for a statement of its transaction on PostgreSQL, MySQL or MariaDB.
	// Defaults to none: a long handler does not lose the group.
	HandlerTimeout time.Duration
	// SlowHandler is after how long a running handler is named in the log. Ready fails once a handler, the retries of an
	// event or a partition have stood still for that long, and at least 30s. Defaults to 30s.
	SlowHandler time.Duration
	// CommitInterval is how often offsets are committed, always after the database. Defaults to 1s.
	CommitInterval time.Duration
	// ShutdownTimeout is how long Run, once its context has ended, waits for running handlers. A Kafka that
	// does not answer adds 3s for the last commit and 1.5s for leaving the group, at most. Defaults to 30s.
	ShutdownTimeout time.Duration
	// InstanceID makes the consumer a static member: restarted within the session timeout it keeps its
	// partitions and nobody else gets them meanwhile. Defaults to none.
	InstanceID string

	Logger *slog.Logger // defaults to slog.Default()
	Hooks  Hooks
}

const minBufferedBytes = 1 << 20

func (o Options) withDefaults() Options {
	setDefault(&o.ParkedTable, "inbox_parked")
	setDefault(&o.DeadLetterTopic, o.Group+".dead")
	setDefault(&o.Concurrency, 4)
	setDefault(&o.MaxConcurrency, 32)
	if o.BatchHandler != nil {
		setDefault(&o.Batch, 100)
	}
	setDefault(&o.Batch, 1)
	setDefault(&o.PipelineDepth, 8)
	setDefault(&o.MaxBufferedBytes, 64<<20)
	setDefault(&o.RevokeTimeout, 30*time.Second)
	setDefault(&o.SlowHandler, 30*time.Second)
	setDefault(&o.CommitInterval, time.Second)
	setDefault(&o.ShutdownTimeout, 30*time.Second)
	setDefault(&o.Retry.Attempts, 3)
	setDefault(&o.Retry.Initial, 100*time.Millisecond)
	setDefault(&o.Retry.Max, 10*time.Second)
	setDefault(&o.Retry.Factor, 2)
	setDefault(&o.Retry.Jitter, 0.2)
	o.RetryTopics = slices.Clone(o.RetryTopics)
	for i := range o.RetryTopics {
		setDefault(&o.RetryTopics[i].Topic, fmt.Sprintf("%s.retry.%d", o.Group, i+1))
	}
	if o.TypeHeaders == nil {
		o.TypeHeaders = []string{"event_type", "ce_type", "eventType"}
	}
	if o.Logger == nil {
		o.Logger = slog.Default()
	}
	if o.Decrypt != nil {
		decrypter(o.Decrypt).wrap(&o)
	}
	return o
}

func setDefault[T comparable](field *T, value T) {
	var zero T
	if *field == zero {
		*field = value
	}
}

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
	for _, t := range append(slices.Clone(own), o.replayTopic()) {
		bad(slices.Contains(o.Topics, t), "Options.Topics: %s is reserved for this group's failed events", t)
	}
	used := append(slices.Clone(own), o.replayTopic())
	if o.holds() {
		used = own[1:]
	}
	for _, t := range used {
		bad(!legalTopic(t), "Options.Group: %q is not a valid topic name for failed events (up to 249 letters, digits, '.', '_' or '-'); "+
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
func (o Options) replayTopic() string { return o.Group + ".replay" }

// holds says whether a failed event waits in its place.
func (o Options) holds() bool { return o.OnFailure == Hold || o.DeadLetterTopic == NoDeadLetters }
