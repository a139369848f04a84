package settings

import (
	"math"

	"github.com/postrider/postrider/relay/internal/kafka/recordsize"
	"github.com/postrider/postrider/relay/internal/text/secret"
)

// propertiesByName holds every name that the Java producer knows (client version 4.3), those of the
// other clients that turn up in shared files, and two spellings of our own.
var propertiesByName = index(appliedProperties, securityProperties, librdkafkaProperties, noEffectProperties, refusedProperties)

func index(tables ...[]Property) map[string]Property {
	m := make(map[string]Property)
	for _, t := range tables {
		for _, p := range t {
			m[p.Name] = p
		}
	}
	return m
}

var appliedProperties = []Property{
	applied("bootstrap.servers", "", "comma-separated host:port list of brokers used to discover the cluster",
		setSeeds),
	applied("client.id", "postrider", "the client name used in broker logs and quotas",
		setClientID),
	applied("client.dns.lookup", "use_all_dns_ips", "every IP address of a host name is tried",
		oneOf("every IP address of a host name is always tried", "use_all_dns_ips", "default")),
	applied("acks", "all", "an event is SENT only once all in-sync replicas have its record",
		oneOf("a partly replicated record can be lost if the leader fails after its event is marked SENT", "all", "-1")),
	applied("enable.idempotence", "true", "a retried batch is written once and in order",
		oneOf("without it, a retried batch can be written twice or out of order", "true")),
	applied("max.in.flight.requests.per.connection", "5", "at most 5, as Kafka requires for an idempotent producer; each partition has at most one batch in flight",
		integer(1, 5, func(*Config, int64) {})),
	applied("max.request.size", "", "maximum size in bytes of a record, and of a produce request with several records, before compression; if unset, each topic's max.message.bytes applies",
		integer(1024, math.MaxInt32, func(c *Config, v int64) { c.MaxRequestSize = int(min(v, recordsize.Max)) })),
	applied("buffer.memory", "33554432", "maximum bytes of unacknowledged records from earlier batches; above this, new records wait",
		integer(1<<20, 1<<40, func(c *Config, v int64) { c.BufferMemory = v })),
	applied("compression.type", "none", "none, gzip, snappy, lz4 or zstd",
		setCompression),
	applied("compression.gzip.level", "-1", "1 (fastest) to 9 (smallest), or -1 for the codec's default", level("gzip", -1, 9)),
	applied("compression.lz4.level", "9", "1 to 17 (smallest); as in Java, 9 selects the fast compressor", level("lz4", 1, 17)),
	applied("compression.zstd.level", "3", "1 (fastest) to 22 (smallest), mapped to the nearest of the encoder's four levels", level("zstd", -131072, 22)),
	applied("request.timeout.ms", "20000", "how long to wait for a broker's response before reconnecting; the broker may spend half of it waiting for replica acknowledgements. It also limits how far the relay extends its own timeouts for a slow cluster",
		millis(1000, 1_800_000, func(c *Config, d durationMS) { c.RequestTimeout, c.RequestTimeoutSet = d, true })),
	applied("transaction.timeout.ms", "15000", "how long the open transaction of a crashed relay can block read_committed consumers; the relay extends it for a slow cluster; deadletters commands default to 60000",
		clampedMillis(1000, 900_000, func(c *Config, d durationMS) { c.TransactionTimeout, c.TransactionTimeoutSet = d, true })),
	applied("socket.connection.setup.timeout.ms", "5000", "timeout for one connection attempt, including the TLS handshake",
		millis(100, 120_000, func(c *Config, d durationMS) { c.DialTimeout = d })),
	applied("retry.backoff.ms", "100", "initial delay before retrying a failed request",
		clampedMillis(1, 60_000, func(c *Config, d durationMS) { c.retryBackoff = d })),
	applied("retry.backoff.max.ms", "1000", "maximum delay before retrying a failed request",
		clampedMillis(1, 60_000, func(c *Config, d durationMS) { c.retryBackoffMax = d })),
	applied("metadata.max.age.ms", "300000", "interval between periodic refreshes of cluster metadata",
		clampedMillis(1000, 3_600_000, func(c *Config, d durationMS) { c.metadataMaxAge = d })),
	applied("connections.max.idle.ms", "540000", "an idle connection is closed after this long, at most 900000; -1 selects that maximum",
		clampedMillis(1000, 900_000, func(c *Config, d durationMS) { c.IdleTimeout = d })),
	applied("send.buffer.bytes", "-1", "socket send buffer size; -1 uses the operating system's default",
		integer(-1, 1<<30, func(c *Config, v int64) { c.SendBuffer = max(0, int(v)) })),
	applied("receive.buffer.bytes", "-1", "socket receive buffer size; -1 uses the operating system's default",
		integer(-1, 1<<30, func(c *Config, v int64) { c.ReceiveBuffer = max(0, int(v)) })),
	applied("group.protocol", "classic", "rebalance protocol for claim: lanes. With classic, the relays assign lanes and relay.session_timeout applies; with consumer, the brokers control both (KIP-848, Kafka 4.0 or later)",
		choice(func(c *Config, v string) { c.ConsumerProtocol = v == "consumer" }, "classic", "consumer")),
	applied("group.instance.id", "", "static member id for claim: lanes. A stopped relay keeps its lanes and resumes them if it restarts within the session timeout",
		setInstance),
	applied("enable.metrics.push", "false", "whether brokers may collect this client's metrics",
		boolean(func(c *Config, v bool) { c.telemetry = v })),
}

var securityProperties = []Property{
	applied("security.protocol", "PLAINTEXT", "PLAINTEXT, SSL, SASL_PLAINTEXT or SASL_SSL",
		choice(func(c *Config, v string) { c.Protocol = v }, "PLAINTEXT", "SSL", "SASL_PLAINTEXT", "SASL_SSL")),
	applied("sasl.mechanism", "", mechanisms,
		mechanism),
	secretProperty("sasl.jaas.config", "the Java client's JAAS configuration; supplies username and password, OAuth client settings, or MSK IAM options",
		func(c *Config, v string) error { return c.sasl.readJAAS(v) }),
	applied("sasl.username", "", "SASL user name, as an alternative to sasl.jaas.config; any character is allowed",
		text(func(c *Config, v string) { c.sasl.username = v })),
	secretProperty("sasl.password", "SASL password, as an alternative to sasl.jaas.config; any character is allowed",
		keep(func(c *Config, v Secret) { c.sasl.password = v })),
	secretProperty("sasl.oauthbearer.token", "a static bearer token (OAUTHBEARER)",
		keep(func(c *Config, v Secret) { c.sasl.token = v })),
	applied("sasl.oauthbearer.token.endpoint.url", "", "source of bearer tokens: file:///path, read for each connection, or the https URL of an OAuth server (client credentials grant)",
		setEndpoint),
	applied("sasl.oauthbearer.client.credentials.client.id", "", "OAuth client id",
		text(func(c *Config, v string) { c.sasl.clientID = v })),
	secretProperty("sasl.oauthbearer.client.credentials.client.secret", "OAuth client secret",
		keep(func(c *Config, v Secret) { c.sasl.clientSecret = v })),
	applied("sasl.oauthbearer.scope", "", "OAuth scope to request",
		text(func(c *Config, v string) { c.sasl.scope = v })),
	applied("sasl.oauthbearer.header.urlencode", "false", "whether to URL-encode the client id and secret; the standard requires this, but some servers do not expect it",
		boolean(func(c *Config, v bool) { c.sasl.urlEncode = v })),
	applied("sasl.login.callback.handler.class", "", "Kafka's OAuthBearerLoginCallbackHandler, Strimzi's JaasClientOauthLoginCallbackHandler or a handler of aws-msk-iam-auth; their behavior is built in",
		callbackHandler),
	applied("sasl.client.callback.handler.class", "", "as sasl.login.callback.handler.class", callbackHandler),

	applied("ssl.truststore.type", "", "JKS, PKCS12 or PEM; the file's content decides", storeType),
	tlsFile("ssl.truststore.location", "JKS, PKCS12 or PEM file of trusted CA certificates; if unset, the system's CAs are used", trustSource),
	secretProperty("ssl.truststore.password", "the truststore's password; optional for JKS",
		func(c *Config, v string) error { c.tls.trustPassword = secret.New(v); return nil }),
	tlsInline("ssl.truststore.certificates", "trusted CA certificates as inline PEM", trustSource),
	applied("ssl.keystore.type", "", "JKS, PKCS12 or PEM; the file's content decides", storeType),
	tlsFile("ssl.keystore.location", "JKS, PKCS12 or PEM file with the client's private key and certificate chain", storeSource),
	secretProperty("ssl.keystore.password", "the keystore's password",
		func(c *Config, v string) error { c.tls.storePassword = secret.New(v); return nil }),
	tlsInline("ssl.keystore.certificate.chain", "the client's certificate chain as inline PEM", chainSource),
	hidden(tlsInline("ssl.keystore.key", "the client's private key as inline PEM", keySource)),
	secretProperty("ssl.key.password", "the password of an encrypted PKCS #8 key, or of a JKS key if it differs from the store's",
		keep(func(c *Config, v Secret) { c.tls.keyPassword = v })),
	applied("ssl.endpoint.identification.algorithm", "https", "https verifies the broker's host name against its certificate; none or an empty value disables the check",
		func(c *Config, v string) error { return c.tls.setIdentification(v) }),
	applied("ssl.enabled.protocols", "TLSv1.2,TLSv1.3", "allowed TLS versions; those before 1.2 are skipped",
		func(c *Config, v string) error { return c.tls.setVersions(v) }),
	applied("ssl.protocol", "TLSv1.3", "highest TLS version to use: TLSv1.2, TLSv1.3, or TLS for the latest available",
		choice(func(c *Config, v string) { c.tls.capped = v == "TLSv1.2" }, "TLS", "SSL", "TLSv1.2", "TLSv1.3")),
	applied("ssl.cipher.suites", "", "cipher suites for TLS 1.2, by their IANA names",
		func(c *Config, v string) error { return c.tls.setCiphers(v) }),
}

var librdkafkaProperties = []Property{
	applied("sasl.mechanisms", "", "librdkafka's name for sasl.mechanism", mechanism),
	applied("compression.codec", "", "librdkafka's name for compression.type", setCompression),
	applied("sasl.oauthbearer.client.id", "", "librdkafka's name for the OAuth client id",
		text(func(c *Config, v string) { c.sasl.clientID = v })),
	secretProperty("sasl.oauthbearer.client.secret", "librdkafka's name for the OAuth client secret",
		keep(func(c *Config, v Secret) { c.sasl.clientSecret = v })),
	applied("sasl.oauthbearer.extensions", "", "comma-separated name=value SASL extensions (librdkafka)", setExtensions),
	tlsFile("ssl.ca.location", "file or directory of trusted CA certificates, or probe for the system's (librdkafka)", trustSource),
	tlsInline("ssl.ca.pem", "librdkafka's name for ssl.truststore.certificates", trustSource),
	tlsFile("ssl.certificate.location", "PEM file with the client's certificate chain (librdkafka)", chainSource),
	tlsInline("ssl.certificate.pem", "librdkafka's name for ssl.keystore.certificate.chain", chainSource),
	tlsFile("ssl.key.location", "PEM file with the client's private key (librdkafka)", keySource),
	hidden(tlsInline("ssl.key.pem", "librdkafka's name for ssl.keystore.key", keySource)),
	applied("enable.ssl.certificate.verification", "true", "certificates are always verified (librdkafka)",
		oneOf("to trust a private CA or a self-signed certificate, set ssl.ca.location", "true")),
}

var (
	setCompression = choice(func(c *Config, v string) { c.Compression = v }, "none", "gzip", "snappy", "lz4", "zstd")
	storeType      = choice(func(*Config, string) {}, "JKS", "PKCS12", "PEM")
)

func applied(name, def, doc string, set func(*Config, string) error) Property {
	return Property{Name: name, Kind: Applied, Default: def, Doc: doc, set: set}
}

func secretProperty(name, doc string, set func(*Config, string) error) Property {
	return Property{Name: name, Kind: Applied, Doc: doc, Secret: true, set: set}
}
