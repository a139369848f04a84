package config_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/postrider/postrider/relay/internal/config"
)

func TestLoad_ConnectionStringsFromEverySource(t *testing.T) {
	t.Parallel()
	for raw, want := range map[string]string{
		"jdbc:postgresql://h/d?user=u&password=h1dd3n": "postgresql://u:h1dd3n@h/d",
		" host=h dbname=d user=u password=h1dd3n ":     "postgres://u:h1dd3n@h/d",
		"u:h1dd3n@tcp(h)/d?parseTime=true":             "mysql://u:h1dd3n@h/d",
		"mysql+pymysql://u:h1dd3n@h/d":                 "mysql://u:h1dd3n@h/d",
	} {
		for _, o := range []config.Options{
			{File: "-", Stdin: strings.NewReader(fmt.Sprintf("database.url: %q", raw))},
			{Environ: []string{"POSTRIDER_DATABASE_URL=" + raw}},
			{Flags: []config.Flag{{Key: "database.url", Value: raw}}},
		} {
			l, err := config.Load(o)
			require.NoError(t, err)
			require.Equal(t, want, l.DatabaseURL())
			require.NotContains(t, fmt.Sprint(l.YAML(true), l.Notices), "h1dd3n")
			require.Equal(t, strings.Contains(raw, "parseTime"), strings.Contains(fmt.Sprint(l.Notices), "parseTime"))
		}
		c := config.Config{Database: config.Database{URL: config.NewSecret(raw), Password: config.NewSecret("new")}}
		require.Equal(t, strings.Replace(want, "h1dd3n", "new", 1), c.DatabaseURL())
	}
}

func TestLoad_DottedKeys(t *testing.T) {
	t.Parallel()
	dotted, problems := load(t, `
relay.claim: rows
relay: {batch: 5, retry.on_dead: skip}
relay.retry.backoff.max: 7d
outbox:
outbox.preset: article-mysql
kafka.client.id: a
kafka: {linger.ms: 1}
routes: [{match.event_type: A, match.aggregate_type: B, topic: t}]
`, config.Options{Environ: []string{"POSTRIDER_RELAY={retry.max_attempts: 3, retry.backoff.factor: 3}"}})
	require.Empty(t, problems)
	nested, _ := load(t, `
relay: {claim: rows, batch: 5, retry: {on_dead: skip, max_attempts: 3, backoff: {max: 168h, factor: 3}}}
outbox: {preset: article-mysql}
kafka: {client.id: a, linger.ms: 1}
routes: [{match: {event_type: A, aggregate_type: B}, topic: t}]
`, config.Options{})
	require.Equal(t, nested.Config, dotted.Config)
}

func TestLoad_ExpandsEnvironment(t *testing.T) {
	t.Parallel()
	const password = "a: #${env:WAITS}"
	o := config.Options{Environ: []string{"DBPW=" + password, "WAITS=1s,1d", "POSTRIDER_LOG_LEVEL=warn"}}
	l, problems := load(t, `
database.password: ${env:DBPW}
kafka.client.id: $${env:DBPW}-${env:WAITS}
relay.retry.schedule: ${env:WAITS}
outbox.preset: ${env:PRESET:-article-mysql}
log.level: ${env:OVERRIDDEN}
`, o)
	require.Empty(t, problems)
	require.Empty(t, l.Notices)
	require.Equal(t, password, l.Database.Password.Reveal())
	require.Equal(t, "${env:DBPW}-1s,1d", l.Kafka["client.id"].Reveal())
	require.Equal(t, []time.Duration{time.Second, 24 * time.Hour}, l.Relay.Retry.Schedule)
	require.Equal(t, "outbox_event", l.Outbox.Table)

	for literal, hint := range map[string]string{"${DBPW}": "${env:DBPW}", "$DBPW": "${env:DBPW}", "x${h1dd3n}": "${env:NAME}"} {
		l, _ = load(t, "database.password: "+literal, o)
		require.Equal(t, literal, l.Database.Password.Reveal())
		require.Contains(t, fmt.Sprint(l.Notices), hint)
	}
}

func TestLoad_ExplainsPastingMistakes(t *testing.T) {
	t.Parallel()
	var many strings.Builder
	for i := range 600 {
		fmt.Fprintf(&many, "k%d: 1\n", i)
	}
	for text, want := range map[string]string{
		"relay.batch: 1\nrelay: {batch: 2}":   "relay.batch: duplicate key",
		"```yaml\nlog: {}\n```":               "Markdown code fence",
		"log:\r  levl: info\r":                "2:3: log.levl",
		"rely.claim: rows":                    "did you mean relay.claim?",
		"kafka.brokers: a:1":                  "did you mean bootstrap.servers?",
		"relay:\n  batch\u00a0: 5":            "2:8: contains a no-break space (U+00A0)",
		"relay:\n  batch:\u00a05\n  flows: 1": "2:9: contains a no-break space",
		"relay:\n\u00a0\u00a0batch: 5":        "2:1: contains a no-break space",
		"relay.claim: rows\u200b":             "zero-width space",
		"relay.claim：rows":                    "full-width colon",
		"\xff\xfel\x00g\x00:\x00 \x001\x00":   "did you mean log?",
		"database.password: ${env:DBPW}":      "DBPW is unset or empty",
		"database.url: ${DB_URL}":             "${env:DB_URL}",
		many.String():                         "550 more problems not shown",
	} {
		_, got := load(t, text, config.Options{CheckKafka: unknownProperties})
		require.Contains(t, got, want)
		require.LessOrEqual(t, strings.Count(got, "\n"), 50)
	}
}
