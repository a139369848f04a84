package config

import (
	"time"

	"github.com/postrider/postrider/internal/base/typename"
	"github.com/postrider/postrider/relay/internal/event"
	"github.com/postrider/postrider/relay/internal/record"
	"github.com/postrider/postrider/relay/internal/source/db/dburl"
	"github.com/postrider/postrider/relay/internal/source/table/mapping"
)

// Config is the whole configuration after presets and defaults. The keys of the file are the snake
// case of the field names: Relay.PollInterval is relay.poll_interval. Default states every default.
type Config struct {
	Database Database
	Kafka    Properties // Java client property names, verbatim
	// KafkaPropertiesFile is a client.properties. Load has merged it into Kafka.
	KafkaPropertiesFile string

	Outbox         Outbox
	Routes         []Route
	Topic          string // template for events that neither name a topic nor match a route
	Record         Record
	SchemaRegistry SchemaRegistry
	Catalog        Catalog
	Protect        Protect
	Relay          Relay
	Retention      Retention
	Consumers      Consumers
	HTTP           HTTP
	Log            Log
	Tracing        Tracing

	pollIntervalSet, lanesSet, batchSet bool // even if to their defaults
	partitionerSet, prefixSet           bool
	listed                              bool // under outboxes
	discovered                          bool // so it may use ${tenant}
	entries                             []OutboxEntry
	listNames                           *[]string // patterns for the names in the list that it is an entry of
}

// AdaptivePolling reports whether relay.poll_interval is left unset, so that the relay may poll more often.
func (c *Config) AdaptivePolling() bool {
	return !c.pollIntervalSet && c.Relay.PollInterval == defaultPollInterval
}

// AdaptiveBatch reports whether relay.batch is left unset, so that an exactly-once relay may send a backlog in larger transactions.
func (c *Config) AdaptiveBatch() bool { return !c.batchSet && c.Relay.Batch == defaultBatch }

const defaultBatch = 3000

const defaultPollInterval = 500 * time.Millisecond

// Database says where the outbox table is.
type Database struct {
	// URL is postgres://, mysql://, mariadb:// or sqlite:file, or a JDBC, SQLAlchemy, libpq or Go MySQL
	// connection string. Config.DatabaseURL translates it and adds User and Password.
	URL Secret
	// User and Password replace those of URL; they need no percent-encoding.
	User     string
	Password Secret
	// KnownAddresses lists hosts and patterns, separated by commas, that never lead to a copy of the database.
	KnownAddresses string
}

// Outbox says how the table looks. Table, Columns and States start from Preset's; empty columns
// and states do not exist. Config.Table gives them as the relay takes them.
type Outbox struct {
	Name     string // the relay group
	Preset   string
	Table    string
	Columns  event.Columns
	States   event.States
	TimeZone string // IANA name for time columns without zone; empty: the session's default
	// ScheduleMargin is a duration or "never": see event.Table.ScheduleMargin. Empty means one minute.
	ScheduleMargin string

	OrderBy       string // columns separated by commas, or "none"
	EventIDPrefix string
	Where         event.ColumnValues
	OnSent        event.ColumnValues
	Cascade       string // "refuse" or "allow": whether deleting an outbox row may delete other rows
	SharesTopics  bool   // a new outbox may publish to topics of other outboxes
}

// Route sends the events it matches to a topic; the first match decides.
type Route struct {
	Match     Match
	Topic     string // template
	Key       string // template; empty: the row's key
	Partition *int32 // nil: by key
}

// Match selects events by exact names; empty matches any.
type Match struct {
	AggregateType string
	EventType     string
}

// Record says how a record looks.
type Record struct {
	Profile     string // one of the record.Profile constants
	Envelope    record.Envelope
	ContentType string // content-type header of events whose row names none
	Headers     Headers

	EmptyPayload string // "keep" or "tombstone"
	JSON         string // "auto", "keep" or "compact"
	Source       string // the CloudEvents source attribute; empty means "/" and Outbox.Name

	Key          KeyFormat
	Value        ValueFormat
	Types        Types
	Partitioner  string // "murmur2", "crc32" or "fnv1a"
	Partition    string // column
	Timestamp    string // column
	TraceContext string // column
	RenameTopics []Rename
}

// Headers rules over the row's headers.
type Headers struct {
	Deny  []string // names that are not published, beside credentials; case is ignored, and * and ? are wildcards
	Allow []string // whole names that are published although they are credentials or denied
	Add   []Header

	Omit   []string // headers of the profile that are left out
	Format string   // "raw", "string", "json" or "json-with-schema"
}

// The deliveries.
const (
	// AtLeastOnce: after a crash or an answer that was lost, some events come twice, with the same id.
	AtLeastOnce = "at-least-once"
	// ExactlyOnce: readers of committed records see each event once. Events go in transactions; needs claim:
	// lanes and Apache Kafka 3.7 or later.
	ExactlyOnce = "exactly-once"
)

// TransactionsV1 is the relay.transaction_protocol that allows exactly-once on untested brokers.
const TransactionsV1 = "v1"

// Relay says how events are read, sent and settled.
type Relay struct {
	Name              string // shown in locks and logs; the host's name by default
	Source            string // "poll" or SourceTail
	Claim             event.ClaimMode
	Lanes             int           // claim: lanes: how many; fixed by the control topic once it exists
	MinActive         int           // claim: lanes: how many relays hold lanes even without a backlog
	Flows             int           // how many send side by side, each its share of the keys
	SessionTimeout    time.Duration // claim: lanes: how long a silent relay keeps its lanes
	Delivery          string        // ExactlyOnce, AtLeastOnce; without lanes at least once is all there is, and the default
	Batch             int           // events
	BatchBytes        Size
	BatchInterval     time.Duration // the least time between batches that are not full
	PollInterval      time.Duration // idle sleep
	Retry             Retry
	ClaimTimeout      time.Duration
	AfterSend         string // "mark", "delete" or AfterSendLeave
	Snapshot          string // SnapshotInitial, SnapshotNever, or empty if no choice was made
	ShutdownTimeout   time.Duration
	UnknownTopicGrace time.Duration
	CreateTopics      CreateTopics

	TransactionProtocol string // "auto" or TransactionsV1
}

// Retry says how failed events are tried again. Either Backoff or Schedule is used.
type Retry struct {
	Backoff         Backoff
	Schedule        []time.Duration // the wait after the first, second, … failure; then DEAD
	MaxAttempts     int             // with a Schedule always one more than its length
	OnDead          string          // event.OnDeadHold or event.OnDeadSkip
	DeadLetterTopic string          // empty: none
}

// Backoff grows the wait from Initial by Factor up to Max; Jitter is the share that is random.
type Backoff struct {
	Initial time.Duration
	Factor  float64
	Max     time.Duration
	Jitter  float64 // 0 to 1; 0 is none
}

// CreateTopics makes the relay create missing topics; the zero value creates none.
type CreateTopics struct {
	Partitions        int // -1: the broker's default
	ReplicationFactor int // -1: the broker's default
}

// Wanted says whether topics are to be created.
func (c CreateTopics) Wanted() bool { return c != CreateTopics{} }

// Off is an http.listen that switches HTTP off.
const Off = "off"

// Log says what is logged and how.
type Log struct {
	Level  string // debug, info, warn, error
	Format string // json, text, auto: text on a terminal, json elsewhere
}

// Default returns the configuration with every default and nothing else. It is the one place where
// defaults are stated.
func Default() Config {
	c := Config{
		Topic:  record.DefaultTopic,
		Outbox: Outbox{Name: "outbox", Preset: DefaultPreset},
		Record: Record{
			Profile: "postrider", Envelope: record.EnvelopeNone, ContentType: record.DefaultContentType, EmptyPayload: "keep", JSON: "auto", Partitioner: "murmur2",
			Headers: Headers{Format: formatRaw},
			Key:     KeyFormat{Format: formatRaw, Subject: "${topic}-key"},
			Value:   ValueFormat{Format: formatRaw, Subject: "${topic}-value", Payload: "text", Bytes: "convert"},
			Types:   Types{Binary: "bytes", Decimal: "precise", Time: "adaptive"},
		},
		SchemaRegistry: SchemaRegistry{NewSchemas: "register"},
		Relay: Relay{
			Source:       "poll",
			Claim:        event.ClaimLanes,
			Lanes:        16,
			MinActive:    1,
			Flows:        2,
			Delivery:     ExactlyOnce,
			Batch:        defaultBatch,
			BatchBytes:   8 * MiB,
			PollInterval: defaultPollInterval,
			Retry: Retry{
				Backoff:     Backoff{Initial: time.Second, Factor: 2, Max: 5 * time.Minute, Jitter: 0.2},
				MaxAttempts: 16,
				OnDead:      event.OnDeadHold,
			},
			SessionTimeout:    10 * time.Second,
			ClaimTimeout:      time.Minute,
			AfterSend:         "mark",
			ShutdownTimeout:   30 * time.Second,
			UnknownTopicGrace: 5 * time.Minute,

			TransactionProtocol: "auto",
		},
		Retention: Retention{Mode: "delete", Batch: 1000},
		Consumers: Consumers{Groups: []string{}, MaxDelay: 5 * time.Minute},
		HTTP:      HTTP{Listen: "127.0.0.1:8080", Auth: Auth{Proxy: AuthProxy{UserHeader: "X-Forwarded-User", Viewers: "viewer", Operators: "operator"}}},
		Log:       Log{Level: "info", Format: "auto"},
	}
	c.Outbox.Cascade, c.Outbox.ScheduleMargin = "refuse", defaultScheduleMargin
	c.Outbox.startFrom(mapping.Presets[DefaultPreset])
	return c
}

// DatabaseURL returns the database's URL with database.user and database.password in it. It holds
// the secret: never log it.
func (c *Config) DatabaseURL() string {
	raw := c.Database.URL.Reveal()
	u, invalid := parseDatabaseURL(raw)
	if normalized, _, err := dburl.Normalize(raw); err == nil {
		raw = normalized
	}
	if invalid != nil || u.Scheme == "sqlite" || (c.Database.User == "" && c.Database.Password.Empty()) {
		return raw
	}
	return withUser(u, c.Database.User, c.Database.Password.Reveal())
}

// Table returns the outbox table as the relay takes it.
func (c *Config) Table() event.Table {
	own := mapping.Presets[DefaultPreset]
	margin, _ := parseScheduleMargin(c.Outbox.ScheduleMargin) // Load has checked it.
	return event.Table{
		Name:     c.Outbox.Table,
		Columns:  c.Outbox.Columns,
		States:   c.Outbox.States,
		TimeZone: c.Outbox.TimeZone,
		Own: c.Outbox.Preset == DefaultPreset &&
			c.Outbox.Columns == own.Columns && c.Outbox.States == own.States,
		AfterSend:     c.Relay.AfterSend,
		EventIDPrefix: c.Outbox.EventIDPrefix,
		OrderBy:       c.Outbox.OrderBy,
		Where:         c.Outbox.Where,
		OnSent:        c.Outbox.OnSent,
		ExtraColumns:  c.Record.extraColumns(),
		AllowCascade:  c.Outbox.Cascade == "allow",

		ScheduleMargin: margin,
	}
}

// Router returns the routes as the relay takes them. Load has checked the templates; one that cannot
// be read panics.
func (c *Config) Router() record.Router {
	r := record.Router{Default: record.MustTemplate(c.Topic), Rename: c.Record.renamer()}
	if c.topicOnlyFromRow() {
		// Expands to nothing, so that a row without a topic is rejected and not sent to "-events".
		r.Default = record.MustTemplate("${aggregate_type}")
	}
	for _, route := range c.Routes {
		for _, aggregateType := range typename.Spellings(route.Match.AggregateType) {
			for _, eventType := range typename.Spellings(route.Match.EventType) {
				r.Routes = append(r.Routes, record.Route{
					AggregateType: aggregateType,
					EventType:     eventType,
					Topic:         record.MustTemplate(route.Topic),
					Key:           record.MustTemplate(route.Key),
					Partition:     route.Partition,
				})
			}
		}
	}
	return r
}

func (c *Config) topicOnlyFromRow() bool {
	return c.Topic == record.DefaultTopic && c.Outbox.Columns.AggregateType == "" && c.Outbox.Columns.Topic != ""
}

// Backoff returns the retry rule as the relay takes it.
func (c *Config) Backoff() event.Backoff {
	r := c.Relay.Retry
	return event.Backoff{
		Initial: r.Backoff.Initial, Factor: r.Backoff.Factor, Max: r.Backoff.Max, Jitter: r.Backoff.Jitter,
		Schedule: r.Schedule, MaxAttempts: r.MaxAttempts,
	}
}
