package settings

import (
	"bytes"
	"fmt"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/postrider/postrider/internal/base/diagnosis"
	"github.com/postrider/postrider/relay/internal/tests/kafkatest"
)

// reasons joins problems as config shows them.
func reasons(problems diagnosis.List) string {
	texts := make([]string, len(problems))
	for i, p := range problems {
		texts[i] = p.Error()
	}
	return strings.Join(texts, "\n")
}

func names(problems diagnosis.List) []string {
	out := make([]string, len(problems))
	for i, p := range problems {
		out[i] = p.Thing
	}
	return out
}

func TestParse_AppliesJavaNames(t *testing.T) {
	t.Parallel()
	cfg, problems, notices := Parse(map[string]string{
		"bootstrap.servers":                     "PLAINTEXT://a:9092, b:9093 ,[::1]:9094",
		"client.id":                             "orders-relay",
		"acks":                                  "-1",
		"enable.idempotence":                    "TRUE",
		"max.in.flight.requests.per.connection": "5",
		"max.request.size":                      "2000000",
		"buffer.memory":                         "67108864",
		"compression.type":                      "ZSTD",
		"compression.zstd.level":                "7",
		"request.timeout.ms":                    "15000",
		"socket.connection.setup.timeout.ms":    "3000",
		"retry.backoff.ms":                      "50",
		"retry.backoff.max.ms":                  "500",
		"metadata.max.age.ms":                   "60000",
		"connections.max.idle.ms":               "60000",
		"send.buffer.bytes":                     "131072",
		"receive.buffer.bytes":                  "-1",
		"enable.metrics.push":                   "true",
	})
	require.Empty(t, problems)
	require.Empty(t, notices)
	require.Equal(t, []string{"a:9092", "b:9093", "[::1]:9094"}, cfg.Seeds)
	require.Equal(t, "orders-relay", cfg.ClientID)
	require.Equal(t, 2000000, cfg.MaxRequestSize)
	require.EqualValues(t, 64<<20, cfg.BufferMemory)
	require.Equal(t, "zstd", cfg.Compression)
	require.Equal(t, codecLevel("zstd", 7), cfg.levels["zstd"])
	require.Equal(t, 15*time.Second, cfg.RequestTimeout)
	require.Equal(t, 3*time.Second, cfg.DialTimeout)
	require.Equal(t, 500*time.Millisecond, cfg.retryBackoffMax)
	require.Equal(t, 131072, cfg.SendBuffer)
	require.Zero(t, cfg.ReceiveBuffer)
	require.True(t, cfg.telemetry)
	require.NoError(t, kgo.ValidateOpts(cfg.ClientOptions()...))
}

func TestParse_DefaultsAreTheDocumentedOnes(t *testing.T) {
	t.Parallel()
	bare := parsed(t, kafkatest.Properties("a:1"))
	said := kafkatest.Properties("a:1")
	for _, p := range Properties() {
		if p.Kind == Applied && p.Default != "" && p.Name != "sasl.oauthbearer.header.urlencode" {
			said[p.Name] = p.Default
		}
	}
	spelled := parsed(t, said)
	spelled.levels = nil
	spelled.TransactionTimeoutSet = false // Only the deadletters commands depend on this.
	spelled.RequestTimeoutSet = false     // Only postrider status depends on this.
	require.Equal(t, defaultIdleTimeout, spelled.IdleTimeout)
	spelled.IdleTimeout = 0
	spelled.tls.least, spelled.tls.most = 0, 0
	require.Equal(t, bare, spelled)
}

func TestParse_ReportsEveryProblemAtOnce(t *testing.T) {
	t.Parallel()
	_, problems, _ := Parse(map[string]string{
		"acks":                                  "1",
		"acsk":                                  "all",
		"batch.sise":                            "1",
		"enable.idempotence":                    "false",
		"lingerMs":                              "5",
		"transactional.id":                      "x",
		"request.timeout.ms":                    "soon",
		"max.request.size":                      "5",
		"compression.type":                      "rar",
		"zzz.completely.new":                    "1",
		"bootstrap.servers":                     "broker, other:99999, :1",
		"ssl.keystore.type":                     "PKCS11",
		"max.in.flight.requests.per.connection": "6",
	})
	text := reasons(problems)
	for _, want := range []string{
		"acks: only all or -1 is allowed: a partly replicated record can be lost if the leader fails",
		"acsk: is not a Kafka client property; did you mean acks?",
		"batch.sise: is not a Kafka client property; did you mean batch.size?",
		"enable.idempotence: only true is allowed: without it, a retried batch can be written twice",
		"lingerMs: is not a Kafka client property; did you mean linger.ms?",
		"transactional.id: the relay generates its own transactional ids",
		`request.timeout.ms: "soon" is not a whole number`,
		"max.request.size: 5 is not between 1024 and",
		`compression.type: "rar" is not one of none, gzip, snappy, lz4, zstd`,
		"zzz.completely.new: is not a Kafka client property; remove it",
		`bootstrap.servers: "broker", "other:99999", ":1": not host:port`,
		`ssl.keystore.type: "PKCS11" is not one of JKS, PKCS12, PEM`,
		"max.in.flight.requests.per.connection: 6 is not between 1 and 5",
	} {
		require.Contains(t, text, want)
	}
	require.Len(t, problems, 13)
	require.IsIncreasing(t, names(problems))

	_, problems, _ = Parse(nil)
	require.Equal(t, "bootstrap.servers: is missing; list at least one broker as host:port", reasons(problems))
}

func TestParse_NoticesWhatHasNoEffect(t *testing.T) {
	t.Parallel()
	_, problems, notices := Parse(kafkatest.Properties("a:1", "linger.ms", "5", "retries", "0", "delivery.timeout.ms", "1",
		"ssl.truststore.location", "/nowhere", "sasl.password", "p", "key.serializer", "org.apache.kafka.common.serialization.StringSerializer"))
	require.Empty(t, problems, "settings without effect may be anything")
	text := ""
	for _, n := range notices {
		require.Contains(t, n.Text, "has no effect")
		text += n.String() + "\n"
	}
	require.Contains(t, text, "linger.ms: has no effect: the relay sends complete batches")
	require.Contains(t, text, "ssl.truststore.location: has no effect: security.protocol is PLAINTEXT, without TLS")
	require.Contains(t, text, "sasl.password: has no effect: security.protocol is PLAINTEXT, without SASL")
	require.Len(t, notices, 6)
}

// Every name in the Java client's own list is applied, or else accepted or refused with a reason.
func TestProperties_KnowEveryNameOfTheJavaClients(t *testing.T) {
	t.Parallel()
	list, err := os.ReadFile("testdata/java-client-4.3.1-properties.txt")
	require.NoError(t, err)
	for name := range strings.FieldsSeq(string(list)) {
		if strings.HasPrefix(name, "internal.") {
			continue
		}
		p, known := propertiesByName[name]
		require.True(t, known, name)
		require.NotEmpty(t, p.Doc, name)
		require.Equal(t, p.Kind == Applied, p.set != nil, name)
		require.Equal(t, p.Kind == Refused, p.fix != "", name)
	}
	require.Len(t, Properties(), len(propertiesByName))
}

func TestParse_SASLNeedsItsParts(t *testing.T) {
	t.Parallel()
	for want, more := range map[string][]string{
		"sasl.mechanism: is required with security.protocol=SASL_SSL":                      {"security.protocol", "SASL_SSL"},
		"sasl.username: is required with sasl.mechanism=PLAIN":                             {"security.protocol", "SASL_PLAINTEXT", "sasl.mechanism", "PLAIN"},
		"sasl.password: is required with sasl.username":                                    {"security.protocol", "SASL_PLAINTEXT", "sasl.mechanism", "PLAIN", "sasl.username", "a"},
		"sasl.mechanism: GSSAPI (Kerberos) is not supported":                               {"security.protocol", "SASL_PLAINTEXT", "sasl.mechanism", "GSSAPI"},
		"sasl.oauthbearer.token.endpoint.url: is required with":                            {"security.protocol", "SASL_PLAINTEXT", "sasl.mechanism", "OAUTHBEARER"},
		"the OAuth client id or secret is missing":                                         {"security.protocol", "SASL_PLAINTEXT", "sasl.mechanism", "OAUTHBEARER", "sasl.oauthbearer.token.endpoint.url", "https://idp/token"},
		"sasl.oauthbearer.token.endpoint.url: open /nowhere: no such file":                 {"security.protocol", "SASL_PLAINTEXT", "sasl.mechanism", "OAUTHBEARER", "sasl.oauthbearer.token.endpoint.url", "file:///nowhere"},
		"sasl.oauthbearer.token.endpoint.url: must not contain a user or password":         {"security.protocol", "SASL_PLAINTEXT", "sasl.mechanism", "OAUTHBEARER", "sasl.oauthbearer.token.endpoint.url", "https://u:p@idp/token"},
		"sasl.jaas.config: uses x.ScramLoginModule, but sasl.mechanism PLAIN requires Pla": {"security.protocol", "SASL_PLAINTEXT", "sasl.mechanism", "PLAIN", "sasl.jaas.config", `x.ScramLoginModule required username="a" password="b";`},
		"sasl.login.callback.handler.class: cannot load Java classes":                      {"sasl.login.callback.handler.class", "com.example.Handler"},
	} {
		_, problems, _ := Parse(kafkatest.Properties("a:1", more...))
		require.Contains(t, reasons(problems), want)
	}
}

func TestCompression_JavaLevelsApply(t *testing.T) {
	t.Parallel()
	var input []byte
	for i := range 1000 {
		input = fmt.Appendf(input, `{"order":%d,"customer":"c-%d","total":%d}`, i%97, i*i%89, i*7%83)
	}
	size := func(codec string, more ...string) int {
		cfg := parsed(t, kafkatest.Properties("a:1", append(more, "compression.type", codec)...))
		compressor, err := kgo.DefaultCompressor(cfg.codec())
		require.NoError(t, err)
		output, _ := compressor.Compress(new(bytes.Buffer), input)
		return len(output)
	}
	for codec, levels := range map[string][2]string{"zstd": {"3", "19"}, "lz4": {"9", "17"}} {
		property := "compression." + codec + ".level"
		require.Equal(t, size(codec), size(codec, property, levels[0]), "Java's default for %s", codec)
		require.Less(t, size(codec, property, levels[1]), size(codec), codec)
	}
}

func TestNameProblem_FollowsKafkasRule(t *testing.T) {
	t.Parallel()
	for _, good := range []string{"a", "orders.created-v1_x", strings.Repeat("x", 249), "...", "A9"} {
		require.Empty(t, NameProblem(good), good)
	}
	for _, bad := range []string{"", ".", "..", "a b", "ü", "a/b", strings.Repeat("x", 250), "a\x00"} {
		require.NotEmpty(t, NameProblem(bad), bad)
	}
}

func TestRotation_KeepsTheLastValidCredentials(t *testing.T) {
	t.Parallel()
	props := kafkatest.Properties("a:1", "security.protocol", "SASL_SSL", "sasl.mechanism", "PLAIN", "sasl.username", "old", "sasl.password", "p")
	var log kafkatest.Log
	cfg := parsed(t, props)
	cfg = cfg.WithReload(func() (map[string]string, error) { return props, nil }, nil, log.Logger())
	props["sasl.username"] = "new"
	require.Equal(t, "User:new", cfg.Principal())
	props["security.protocol"] = "PLAINTEXT"
	require.Equal(t, "User:new", cfg.Principal())
	require.True(t, log.Has("restart to apply it"))
}

func parsed(t testing.TB, props map[string]string) Config {
	t.Helper()
	cfg, problems, _ := Parse(props)
	require.Empty(t, problems)
	return cfg
}

func TestBackoff_DoublesUpToItsLimit(t *testing.T) {
	t.Parallel()
	cfg := parsed(t, kafkatest.Properties("a:1", "retry.backoff.ms", "10", "retry.backoff.max.ms", "80"))
	for tries, want := range map[int]time.Duration{0: 10, 1: 10, 2: 20, 3: 40, 4: 80, 5: 80, 1000: 80} {
		require.InDelta(t, float64(want*time.Millisecond), float64(cfg.Backoff(tries)), 0.2*float64(want*time.Millisecond)+1)
	}
}
