package config_test

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/postrider/postrider/internal/base/diagnosis"
	"github.com/postrider/postrider/relay/internal/config"
)

// load writes text to postrider.yaml and loads it; problems name the file as f.yaml.
func load(t *testing.T, text string, o config.Options) (*config.Loaded, string) {
	t.Helper()
	if text != "" {
		o.File = filepath.Join(t.TempDir(), "f.yaml")
		require.NoError(t, os.WriteFile(o.File, []byte(text), 0o600))
	}
	l, err := config.Load(o)
	if err == nil {
		return l, ""
	}
	require.Nil(t, l)
	if o.File == "" {
		return nil, err.Error()
	}
	return nil, strings.ReplaceAll(err.Error(), o.File, "f.yaml")
}

func TestLoad_FileProblems(t *testing.T) {
	t.Parallel()
	tests := map[string]struct{ yaml, want string }{
		"unknown key":                {"relay:\n  bacth: 5\n", "f.yaml:2:3: relay.bacth: unknown key; did you mean relay.batch?"},
		"key of another section":     {"batch: 5\n", "f.yaml:1:1: batch: unknown key; did you mean relay.batch?"},
		"key like nothing":           {"log:\n  zzzzzzzzz: 5\n", "f.yaml:2:3: log.zzzzzzzzz: unknown key; valid keys: level, format"},
		"key that may be a secret":   {"database:\n  \"s3cret/+\": 5\n", "f.yaml:2:3: database.?: unknown key; valid keys: url, user, password, known_addresses"},
		"key twice":                  {"log:\n  level: info\n  level: warn\n", "f.yaml:3:3: log.level: duplicate key; keep one"},
		"section twice":              {"log: {level: info}\nhttp: {}\nlog: {}\n", "f.yaml:3:1: log: duplicate key; keep one"},
		"not a number":               {"relay:\n  batch: many\n", `f.yaml:2:10: relay.batch: "many" is not a whole number; use a value such as 3000`},
		"a fraction of an event":     {"relay:\n  batch: 1.5\n", `f.yaml:2:10: relay.batch: "1.5" is not a whole number; use a value such as 3000`},
		"below the range":            {"relay:\n  batch: 0\n", "f.yaml:2:10: relay.batch: 0 is out of range; use 1 to 100000"},
		"above the range":            {"relay:\n  batch_bytes: 2GiB\n", "f.yaml:2:16: relay.batch_bytes: 2GiB is out of range; use 1KiB to 1GiB"},
		"size without sense":         {"relay:\n  batch_bytes: 8 parsecs\n", `f.yaml:2:16: relay.batch_bytes: "8 parsecs" is not a size; use a value such as 8MiB or 1MB`},
		"duration without unit":      {"relay:\n  poll_interval: 500\n", `f.yaml:2:18: relay.poll_interval: "500" has no unit; use a value such as 500ms, 500s or 500m`},
		"duration without sense":     {"relay:\n  poll_interval: soon\n", `f.yaml:2:18: relay.poll_interval: "soon" is not a duration; use a value such as 500ms, 30s, 1h30m or 7d`},
		"duration out of range":      {"relay:\n  claim_timeout: 10ms\n", "f.yaml:2:18: relay.claim_timeout: 10ms is out of range; use 1s to 24h"},
		"no time to end":             {"relay:\n  shutdown_timeout: 0\n", "f.yaml:2:21: relay.shutdown_timeout: 0s is out of range; use 1s to 1h"},
		"number that is none":        {"relay:\n  retry: {backoff: {jitter: .nan}}\n", `f.yaml:2:29: relay.retry.backoff.jitter: ".nan" is not a number; use a value such as 0.2`},
		"jitter out of range":        {"relay:\n  retry: {backoff: {jitter: 1.5}}\n", "f.yaml:2:29: relay.retry.backoff.jitter: 1.5 is out of range; use 0 to 1"},
		"mapping for a value":        {"relay:\n  batch: {a: 1}\n", "f.yaml:2:10: relay.batch: must be a single value, not a mapping"},
		"value for a mapping":        {"relay: fast\n", "f.yaml:1:8: relay: must be a mapping of keys, not a single value"},
		"list for a mapping":         {"relay:\n- fast\n", "f.yaml:2:1: relay: must be a mapping of keys, not a list"},
		"mapping for a list":         {"routes: {topic: x}\n", "f.yaml:1:9: routes: must be a list, not a mapping"},
		"properties that are none":   {"kafka: localhost:9092\n", "f.yaml:1:8: kafka: must be a mapping of Java property names, not a single value"},
		"nested property":            {"kafka:\n  bootstrap:\n    servers: x\n", "f.yaml:3:5: kafka.bootstrap: must be a single value, not a mapping; use dotted property names: bootstrap.servers: …"},
		"server with a space":        {"kafka:\n  bootstrap.servers:\n  - kafka1:9092\n  - kafka2: 9092\n", "f.yaml:4:5: kafka.bootstrap.servers[1]: must be a single value, not a mapping"},
		"a group without lanes":      {"kafka:\n  group.instance.id: a\nrelay:\n  claim: single\n", "f.yaml:2:22: kafka.group.instance.id: applies only to lanes mode, but relay.claim is single; use claim: lanes, or remove it"},
		"a session of the brokers'":  {"kafka:\n  group.protocol: CONSUMER\nrelay: {claim: lanes, session_timeout: 6s}\n", "f.yaml:3:40: relay.session_timeout: has no effect with kafka.group.protocol: consumer: the brokers set it (group.consumer.session.timeout.ms, 45s by default); remove it"},
		"unknown choice":             {"log: {level: wran}\n", `f.yaml:1:14: log.level: "wran" is not recognized; did you mean warn?`},
		"unknown choice, none near":  {"log: {format: xml}\n", `f.yaml:1:15: log.format: "xml" is not recognized; use auto, json or text`},
		"choice in another case":     {"log: {level: INFO}\n", `f.yaml:1:14: log.level: "INFO" is not recognized; did you mean info?`},
		"unknown preset":             {"outbox: {preset: article-mysqll}\n", `f.yaml:1:18: outbox.preset: "article-mysqll" is not recognized; did you mean article-mysql?`},
		"table with an empty part":   {"outbox: {table: billing.}\n", `f.yaml:1:17: outbox.table: table name "billing.": has an empty part`},
		"zone that is none":          {"outbox: {time_zone: Mars/Olympus}\n", `f.yaml:1:21: outbox.time_zone: "Mars/Olympus" is not an IANA time zone; use a value such as UTC or Asia/Shanghai`},
		"needed column":              {"outbox: {columns: {payload: -}}\n", "f.yaml:1:29: outbox.columns.payload: is required; set it to the column's name"},
		"column that is no name":     {"outbox: {columns: {topic: 'a||b'}}\n", `f.yaml:1:27: outbox.columns.topic: is not a column name; use a name, "first|second", or "name?" for a column that may be missing`},
		"column written twice":       {"outbox: {columns: {sent_at: updated_at}}\n", "f.yaml:1:29: outbox.columns.sent_at: is the same column as outbox.columns.updated_at, and the relay writes to it; use another column, or - for none"},
		"state needed":               {"outbox: {states: {sent: }}\n", "f.yaml:1:19: outbox.states.sent: is required for a table with a status column; set it to the status value that the table uses"},
		"state word twice":           {"outbox: {states: {dead: SENT}}\n", "f.yaml:1:25: outbox.states.dead: has the same value as outbox.states.sent; use distinct values; only failed may equal new"},
		"mark without status":        {"relay: {after_send: mark}\noutbox: {columns: {status: -}}\n", "f.yaml:1:21: relay.after_send: cannot mark rows as sent without a status column or a sent time; set outbox.columns.status or outbox.columns.sent_at, or, only if no row in the table has been published yet, use after_send: delete, which publishes and deletes every row"},
		"rows without sending":       {"relay: {claim: rows}\noutbox: {states: {sending: ~}}\n", "f.yaml:1:16: relay.claim: claim: rows needs outbox.states.sending; set it, or use claim: lanes"},
		"rows without status":        {"relay: {claim: rows, after_send: delete}\noutbox: {columns: {status: ~}}\n", "f.yaml:1:16: relay.claim: claim: rows needs a status column; use claim: lanes, or set outbox.columns.status"},
		"rows without a time":        {"relay: {claim: rows}\noutbox: {columns: {updated_at: -, next_retry_at: -}}\n", "f.yaml:1:16: relay.claim: claim: rows needs outbox.columns.updated_at or next_retry_at to detect abandoned claims; set one of them, or use claim: lanes"},
		"route without topic":        {"routes:\n- match: {event_type: A}\n", "f.yaml:2:3: routes[0]: has no topic; add topic: NAME to the route"},
		"route with a typo":          {"routes:\n- {topic: t, mach: {}}\n", "f.yaml:2:14: routes[0].mach: unknown key; did you mean routes[0].match?"},
		"route never reached":        {"routes:\n- topic: t\n- {topic: u, match: {event_type: A}}\n", "f.yaml:3:3: routes[1]: is never reached: routes[0] matches every event; move it up"},
		"same match twice":           {"routes:\n- {topic: t, match: {event_type: A}}\n- {topic: u, match: {event_type: A}}\n", "f.yaml:3:3: routes[1]: is never reached: routes[0] matches the same events; keep one"},
		"route that is empty":        {"routes: [~]\n", "f.yaml:1:10: routes[0]: is empty"},
		"negative partition":         {"routes:\n- {topic: t, partition: -1}\n", "f.yaml:2:25: routes[0].partition: cannot be negative; remove it to partition by key"},
		"partition no number":        {"routes:\n- {topic: t, partition: first}\n", `f.yaml:2:25: routes[0].partition: "first" is not a whole number`},
		"unknown variable":           {"topic: ${agregate_type}-events\n", "f.yaml:1:8: topic: unknown variable ${agregate_type}; did you mean ${aggregate_type}?"},
		"CloudEvent encoded twice":   {"record.profile: cloudevents-structured\nrecord.value.format: json\n", "f.yaml:2:22: record.value.format: would encode a structured CloudEvent a second time; remove it, or use record.profile: cloudevents-binary"},
		"variable like nothing":      {"topic: a-${x}\n", "f.yaml:1:8: topic: unknown variable ${x}; use ${aggregate_type}, ${aggregate_id}, ${event_type}, ${message_key}, ${event_id}"},
		"unclosed variable":          {"topic: ${event_type\n", "f.yaml:1:8: topic: template \"${event_type\": \"${\" is not closed by \"}\""},
		"letters no topic has":       {"topic: 'order events'\n", `f.yaml:1:8: topic: topic "order events" contains ' '; Kafka allows only letters, digits, '.', '_' and '-'`},
		"variable without column":    {"topic: all\noutbox: {columns: {event_type: -}}\nroutes: [{topic: '${event_type}'}]\n", "f.yaml:3:18: routes[0].topic: uses ${event_type}, but the table has no such column; set outbox.columns.event_type or remove the variable"},
		"schedule and backoff":       {"relay:\n  retry:\n    schedule: [1m, 5m]\n    backoff: {max: 1h}\n", "f.yaml:4:20: relay.retry.backoff.max: conflicts with relay.retry.schedule, which replaces backoff; keep one of them"},
		"schedule and attempts":      {"relay:\n  retry: {schedule: [1m, 5m], max_attempts: 9}\n", "f.yaml:2:45: relay.retry.max_attempts: conflicts with relay.retry.schedule: after 2 retries an event becomes DEAD at attempt 3; remove it"},
		"schedule with a bad wait":   {"relay:\n  retry: {schedule: [1m, 0s]}\n", "f.yaml:2:26: relay.retry.schedule[1]: 0s is out of range; use 1ms to 720h"},
		"backoff upside down":        {"relay:\n  retry: {backoff: {initial: 10m}}\n", "f.yaml:2:30: relay.retry.backoff.initial: initial 10m is longer than max 5m"},
		"backoff's max too short":    {"relay:\n  retry: {backoff: {max: 10ms}}\n", "f.yaml:2:26: relay.retry.backoff.max: initial 1s is longer than max 10ms"},
		"dead letters by template":   {"relay:\n  retry: {dead_letter_topic: 'dead-${event_type}'}\n", "f.yaml:2:30: relay.retry.dead_letter_topic: cannot be a template; use a fixed topic name"},
		"dead letters to relays":     {"relay:\n  retry: {dead_letter_topic: outbox.postrider}\n", `f.yaml:2:30: relay.retry.dead_letter_topic: topic "outbox.postrider" is a relay control topic and cannot receive events`},
		"half of create_topics":      {"relay:\n  create_topics: {partitions: 12}\n", "relay.create_topics.replication_factor: is required to create topics; set both partitions and replication_factor; -1 is the broker's default"},
		"create_topics out of range": {"relay:\n  create_topics: {partitions: -2, replication_factor: -1}\n", "f.yaml:2:31: relay.create_topics.partitions: -2 is out of range; use 1 to 10000, or -1 for the broker's default"},
		"address without port":       {"http: {listen: localhost}\n", `f.yaml:1:16: http.listen: "localhost" is not an address; use host:port, for example 127.0.0.1:8080 or :8080, or off`},
		"scheme of another database": {"database: {url: 'oracle://x'}\n", "f.yaml:1:17: database.url: unsupported scheme; use postgres, mysql, mariadb or sqlite"},
		"database in memory":         {"database: {url: 'sqlite::memory:'}\n", "f.yaml:1:17: database.url: an in-memory database cannot be shared with the application; use sqlite:file.db"},
		"SQLite without file":        {"database: {url: 'sqlite://'}\n", "f.yaml:1:17: database.url: has no file name; use sqlite:file.db"},
		"key=value string":           {"database: {url: 'a=b password=b'}\n", "f.yaml:1:17: database.url: unrecognized connection string; use postgres://user@host:5432/name, mysql://, mariadb:// or sqlite:file.db"},
		"printed secrets":            {"database: {url: 'postgres://u@h/db', password: '********'}\nkafka: {sasl.password: '********'}\n", "f.yaml:1:48: database.password: is the redacted value from `postrider config print`; set the real secret\nf.yaml:2:24: kafka.sasl.password: is the redacted value from `postrider config print`; set the real secret"},
		"password without user":      {"database: {url: 'postgres://h/db', password: x}\n", "f.yaml:1:46: database.password: has no user; set database.user, or add the user to database.url"},
		"user for SQLite":            {"database: {url: 'sqlite:a.db', user: x}\n", "f.yaml:1:38: database.user: SQLite has no users; remove it"},

		"not YAML":             {"relay: {batch: 5\n", "f.yaml:1:8: is not valid YAML: could not find flow mapping end token '}'; quote a value that begins with a special character or contains \": \" or \" #\""},
		"tab":                  {"relay:\n\tbatch: 5\n", "f.yaml:2:1: is not valid YAML: unexpected tab; indent with spaces"},
		"Windows line ends":    {"log:\r\n  level: info\r\n  bad: x\r\n", "f.yaml:3:3: log.bad: unknown key; valid keys: level, format"},
		"byte order mark":      {"\ufefflgo: 1\n", "f.yaml:1:1: lgo: unknown key; did you mean log?"},
		"not UTF-8":            {"log:\n  level: \xff\n", "f.yaml:2:10: is not UTF-8 text; save the file as UTF-8"},
		"control character":    {"log: {level: \x00}\n", `f.yaml:1:14: contains the control character U+0000; write it as an escape in double quotes, e.g. "\x07"`},
		"two documents":        {"log: {}\n---\nlog: {}\n", "f.yaml:3:4: a second document begins here; use one YAML document per file"},
		"a list":               {"- a\n", "f.yaml:1:1: must contain a mapping of keys, not a list; see postrider config init"},
		"a tag":                {"log: {level: !!str info}\n", "f.yaml:1:14: log.level: has a YAML tag; use the plain value"},
		"a complex key":        {"? a\n: b\n", "f.yaml:1:1: has a key that is not a plain name"},
		"unknown anchor":       {"log: *nothing\n", "f.yaml:1:6: log: refers to an anchor that is not defined above; if it is a pattern that begins with *, put it in quotes"},
		"merge of a value":     {"log:\n  <<: text\n", "f.yaml:2:7: log: merges something that is not a mapping"},
		"deep flow":            {"log: " + strings.Repeat("[", 50_000), "f.yaml:1:26: is nested too deeply"},
		"deep block":           {strings.Repeat("- ", 50_000), "f.yaml:1:41: is nested too deeply"},
		"deep indentation":     {deep(30), "f.yaml:1:1: a: unknown key; valid keys: database, kafka, kafka_properties_file, outbox, routes, topic, record, schema_registry, catalog, protect, relay, retention, consumers, http, log, tracing, outboxes\nf.yaml:22:23: " + strings.Repeat("a.", 20) + "a: is nested too deeply"},
		"too large":            {"#" + strings.Repeat("x", 1<<20), "f.yaml:1:1: is larger than 256 KiB; is it the right file?"},
		"value far too long":   {"log: {level: " + strings.Repeat("x", 100) + "}\n", "f.yaml:1:14: log.level: the value is not recognized; use debug, info, warn or error"},
		"value with a URL":     {"log: {level: 'postgres://u:pw@h'}\n", "f.yaml:1:14: log.level: the value is not recognized; use debug, info, warn or error"},
		"relay.name too long":  {"relay: {name: " + strings.Repeat("x", 65) + "}\n", "f.yaml:1:15: relay.name: is longer than 64 bytes or contains control characters; use a short, printable name"},
		"outbox.name no topic": {"outbox: {name: 'a b'}\n", `f.yaml:1:16: outbox.name: must be usable in a topic name: topic "a b" contains ' '; Kafka allows only letters, digits, '.', '_' and '-'`},
		"empty content type":   {"record: {content_type: ''}\n", "f.yaml:1:24: record.content_type: is empty; use a value such as application/json"},
		"empty header name":    {"record: {headers: {deny: ['']}}\n", "f.yaml:1:27: record.headers.deny[0]: is empty; name a header"},
	}
	for name, tt := range tests {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			_, got := load(t, tt.yaml, config.Options{})
			require.Equal(t, tt.want, got)
		})
	}
}

func deep(n int) string {
	var b strings.Builder
	for i := range n {
		b.WriteString(strings.Repeat(" ", i) + "a:\n")
	}
	return b.String()
}

// TestLoad_AllAtOnce holds that problems of every source come together, in the order of reading.
func TestLoad_AllAtOnce(t *testing.T) {
	t.Parallel()
	_, got := load(t, "relay:\n  batch: 0\n  bacth: 1\nlog: {level: loud}\n", config.Options{
		Environ: []string{"POSTRIDER_RELAY_POLL_INTERVAL=5", "POSTRIDER_RELAY_POLLINTERVAL=5s"},
		Flags:   []config.Flag{{Name: "--set relay.x", Key: "relay.x", Value: "1"}, {Name: "--set topic", Key: "topic", Value: "a b"}},
		Require: []string{"database.url", "kafka.bootstrap.servers"},
	})
	require.Equal(t, []string{
		"f.yaml:2:10: relay.batch: 0 is out of range; use 1 to 100000",
		"f.yaml:3:3: relay.bacth: unknown key; did you mean relay.batch?",
		`f.yaml:4:14: log.level: "loud" is not recognized; use debug, info, warn or error`,
		"POSTRIDER_RELAY_POLLINTERVAL: unknown variable; did you mean POSTRIDER_RELAY_POLL_INTERVAL?",
		`POSTRIDER_RELAY_POLL_INTERVAL: relay.poll_interval: "5" has no unit; use a value such as 5ms, 5s or 5m`,
		"--set relay.x: unknown key; `postrider config init --annotated` lists the keys",
		`--set topic: topic "a b" contains ' '; Kafka allows only letters, digits, '.', '_' and '-'`,
		"database.url: is not set; set it in the file, as POSTRIDER_DATABASE_URL or with --set database.url=…",
		"kafka.bootstrap.servers: is not set; set it in the file, as POSTRIDER_KAFKA_BOOTSTRAP_SERVERS or with --set kafka.bootstrap.servers=…",
	}, strings.Split(got, "\n"))
}

func TestLoad_Precedence(t *testing.T) {
	t.Parallel()
	o := config.Options{
		Environ: []string{"POSTRIDER_RELAY_BATCH=20", "POSTRIDER_RELAY={batch: 10, batch_bytes: 1MB}", "POSTRIDER_LOG_LEVEL=", "POSTRIDER_RELAY_NAME=variable"},
		Flags:   []config.Flag{{Name: "--set relay.name", Key: "relay.name", Value: "first"}, {Name: "--set relay.name", Key: "relay.name", Value: "flag"}},
	}
	l, problems := load(t, "relay:\n  name: file\n  batch: 5\n  batch_bytes: 2MB\n  poll_interval: 2s\nlog: {level: warn}\n", o)
	require.Empty(t, problems)
	require.Equal(t, "flag", l.Relay.Name, "a flag wins, the later of two")
	require.Equal(t, 20, l.Relay.Batch, "a variable beats the file, one for a key beats one for its section")
	require.Equal(t, config.Size(1e6), l.Relay.BatchBytes)
	require.Equal(t, 2*time.Second, l.Relay.PollInterval)
	require.Equal(t, "warn", l.Log.Level, "an empty variable is none")
	require.Equal(t, "--set relay.name", l.Origin("relay.name").String())
	require.Equal(t, "POSTRIDER_RELAY_BATCH", l.Origin("relay.batch").String())
	require.Equal(t, "POSTRIDER_RELAY", l.Origin("relay.batch_bytes").String())
	require.True(t, strings.HasSuffix(l.Origin("relay.poll_interval").String(), "f.yaml:5:18"))
	require.Equal(t, "default", l.Origin("relay.claim").String())
}

func TestLoad_Empty(t *testing.T) {
	t.Parallel()
	for _, text := range []string{"", "\n", "# nothing\n", "---\n", "relay:\noutbox:\n  preset:\n", "{}\n"} {
		l, problems := load(t, text, config.Options{Hostname: "host"})
		require.Empty(t, problems, text)
		want := config.Default()
		want.Relay.Name = "host"
		require.Equal(t, want, l.Config, text)
	}
}

// TestLoad_NoValue: what YAML takes for a comment or an anchor is told, where a value may have been meant. Sections may be
// empty, and columns, which says that there are none.
func TestLoad_NoValue(t *testing.T) {
	t.Parallel()
	l, problems := load(t, "database:\n  password: #x!\n  user: &abc\nkafka: {sasl.password: }\nlog:\noutbox: {columns: {headers: }}\nroutes:\n", config.Options{})
	require.Empty(t, problems)
	require.Len(t, l.Notices, 3)
	for i, want := range []string{"f.yaml:2:3: database.password: ", "f.yaml:3:3: database.user: ", "f.yaml:4:9: kafka.sasl.password: "} {
		require.Contains(t, l.Notices[i], want+"has no value, using the default; quote a value that begins with # or &")
	}
	l, _ = load(t, "database: {url: 'postgres://u@h/d', password: }\n", config.Options{Environ: []string{"POSTRIDER_DATABASE_PASSWORD=x"}})
	require.Empty(t, l.Notices, "the value comes from elsewhere")
}

func TestLoad_Lists(t *testing.T) {
	t.Parallel()
	want := []time.Duration{time.Minute, 5 * time.Minute, 30 * time.Minute, 2 * time.Hour}
	for _, o := range []config.Options{
		{Environ: []string{"POSTRIDER_RELAY_RETRY_SCHEDULE=1m, 5m,30m,2h"}},
		{Environ: []string{"POSTRIDER_RELAY_RETRY_SCHEDULE=[1m, 5m, 30m, 2h]"}},
		{Environ: []string{`POSTRIDER_RELAY_RETRY={"schedule": ["1m","5m","30m","2h"]}`}},
		{Flags: []config.Flag{{Name: "--set relay.retry.schedule", Key: "relay.retry.schedule", Value: "1m,5m,30m,2h"}}},
	} {
		l, problems := load(t, "", o)
		require.Empty(t, problems)
		require.Equal(t, want, l.Relay.Retry.Schedule)
		require.Equal(t, 5, l.Relay.Retry.MaxAttempts, "dead after the last wait")
	}
	l, problems := load(t, "relay: {retry: {schedule: [1m]}}\n", config.Options{Flags: []config.Flag{{Name: "--set relay.retry.schedule", Key: "relay.retry.schedule"}}})
	require.Empty(t, problems)
	require.Empty(t, l.Relay.Retry.Schedule, "nothing replaces the file's list")
}

func TestLoad_Anchors(t *testing.T) {
	t.Parallel()
	l, problems := load(t, "routes:\n- &a {topic: t, match: {event_type: A}}\n- {<<: *a, match: {event_type: B}}\n- {<<: [*a], match: &m {aggregate_type: C}}\n", config.Options{})
	require.Empty(t, problems)
	require.Equal(t, []config.Route{
		{Topic: "t", Match: config.Match{EventType: "A"}},
		{Topic: "t", Match: config.Match{EventType: "B"}},
		{Topic: "t", Match: config.Match{AggregateType: "C"}},
	}, l.Routes)
	l, problems = load(t, "relay: {name: &n shop}\noutbox: {name: *n}\n",
		config.Options{Environ: []string{"POSTRIDER_RELAY_NAME=other"}})
	require.Empty(t, problems)
	require.Equal(t, "other", l.Relay.Name)
	require.Equal(t, "shop", l.Outbox.Name, "a variable sets its own key, not those that share an anchor with it")
	_, problems = load(t, "log: {level: &l info, format: *l}\n", config.Options{})
	require.Equal(t, `f.yaml:1:17: log.format: "info" is not recognized; use auto, json or text`, problems)
}

func TestLoad_NoFile(t *testing.T) {
	t.Parallel()
	_, err := config.Load(config.Options{File: filepath.Join(t.TempDir(), "none.yaml")})
	setup := diagnosis.As(err)
	require.NotNil(t, setup)
	require.Equal(t, diagnosis.NotFound, setup.Kind)
	require.Contains(t, setup.Error(), "none.yaml: does not exist; create one with: postrider config init")

	_, err = config.Load(config.Options{File: t.TempDir()})
	require.ErrorContains(t, err, "cannot be read")

	l, err := config.Load(config.Options{File: "-", Stdin: strings.NewReader("log: {level: debug}")})
	require.NoError(t, err)
	require.Equal(t, "stdin:1:14", l.Origin("log.level").String())
	_, err = config.Load(config.Options{File: "-"})
	require.NoError(t, err)
}

func TestLoad_CheckKafka(t *testing.T) {
	t.Parallel()
	var given map[string]string
	judge := func(p map[string]string) error {
		given = p
		return errors.Join(
			&diagnosis.Diagnosis{Thing: "kafka.linger.sm", Reason: "is not a property", Fix: diagnosis.Say("did you mean linger.ms?")},
			errors.Join(errors.New("two and"), &diagnosis.Diagnosis{Thing: "kafka.acks", Reason: "must be all"}),
			&diagnosis.Diagnosis{Thing: "kafka.sasl.mechanism", Reason: "is missing"},
			&diagnosis.Diagnosis{Thing: "kafka.bootstrap.servers", Reason: "is missing"})
	}
	_, got := load(t, "kafka:\n  client.rack: [a, b]\n  linger.sm: 5\n  client.id:\n", config.Options{
		CheckKafka: judge, Environ: []string{"POSTRIDER_KAFKA_ACKS=1"},
	})
	require.Equal(t, map[string]string{"client.rack": "a,b", "linger.sm": "5", "acks": "1"}, given)
	require.Equal(t, "f.yaml:2:3: kafka: two and\n"+
		"f.yaml:3:14: kafka.linger.sm: is not a property; did you mean linger.ms?\n"+
		"POSTRIDER_KAFKA_ACKS: kafka.acks: must be all\n"+
		"kafka.sasl.mechanism: is missing", got)

	given = nil
	_, got = load(t, "relay: {batch: 5}\n", config.Options{CheckKafka: judge})
	require.Empty(t, got)
	require.Nil(t, given, "nothing to judge")
}
