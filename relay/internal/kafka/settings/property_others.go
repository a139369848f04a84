package settings

// noEffectProperties are settings that a shared client.properties may carry without harm. Each says
// why the relay does not follow it.
var noEffectProperties = []Property{
	noEffect("linger.ms", "the relay sends complete batches without waiting"),
	noEffect("batch.size", "the relay's own batch size applies; each partition's batch is capped at 1 MiB or the topic's limit"),
	noEffect("delivery.timeout.ms", "records never time out while the cluster is unavailable; their events stay in the table"),
	noEffect("retries", "the client retries transient errors indefinitely and never retries a rejected record; relay.retry limits an event's attempts"),
	noEffect("max.block.ms", "a full buffer does not block: records wait in the table"),
	noEffect("metadata.max.idle.ms", "topic metadata is cached for as long as the relay runs"),
	noEffect("metadata.recovery.strategy", "the client always falls back to bootstrap.servers when no broker responds"),
	noEffect("metadata.recovery.rebootstrap.trigger.ms", "the client always falls back to bootstrap.servers when no broker responds"),
	noEffect("reconnect.backoff.ms", "retry.backoff.ms also applies to connections"),
	noEffect("reconnect.backoff.max.ms", "retry.backoff.max.ms also applies to connections"),
	noEffect("socket.connection.setup.timeout.max.ms", "every connection attempt uses socket.connection.setup.timeout.ms"),
	noEffect("key.serializer", "bytes are sent exactly as stored in the table"),
	noEffect("value.serializer", "bytes are sent exactly as stored in the table"),
	noEffect("partitioner.adaptive.partitioning.enable", "records without a key switch partitions based on size only"),
	noEffect("partitioner.availability.timeout.ms", "records without a key avoid partitions with overdue acknowledgements"),
	noEffect("metric.reporters", "metrics are at /metrics"),
	noEffect("metrics.num.samples", "metrics are at /metrics"),
	noEffect("metrics.recording.level", "metrics are at /metrics"),
	noEffect("metrics.sample.window.ms", "metrics are at /metrics"),
	noEffect("auto.include.jmx.reporter", "metrics are at /metrics"),
	noEffect("default.api.timeout.ms", "request.timeout.ms bounds each request"),
	noEffect("client.rack", "only consumers choose a broker by rack"),
	noEffect("transaction.two.phase.commit.enable", "the relay configures its own transactions"),
	noEffect("sasl.login.refresh.buffer.seconds", "tokens are refreshed shortly before they expire"),
	noEffect("sasl.login.refresh.min.period.seconds", "tokens are refreshed shortly before they expire"),
	noEffect("sasl.login.refresh.window.factor", "tokens are refreshed shortly before they expire"),
	noEffect("sasl.login.refresh.window.jitter", "tokens are refreshed shortly before they expire"),
	noEffect("sasl.login.connect.timeout.ms", "token requests use the connection timeout"),
	noEffect("sasl.login.read.timeout.ms", "token requests use the connection timeout"),
	noEffect("sasl.login.retry.backoff.ms", "retry.backoff.ms also applies to authentication"),
	noEffect("sasl.login.retry.backoff.max.ms", "retry.backoff.max.ms also applies to authentication"),
	noEffect("sasl.oauthbearer.clock.skew.seconds", "tokens are validated by the broker, not the client"),
	noEffect("sasl.oauthbearer.expected.audience", "tokens are validated by the broker, not the client"),
	noEffect("sasl.oauthbearer.expected.issuer", "tokens are validated by the broker, not the client"),
	noEffect("sasl.oauthbearer.jwks.endpoint.refresh.ms", "tokens are validated by the broker, not the client"),
	noEffect("sasl.oauthbearer.jwks.endpoint.retry.backoff.ms", "tokens are validated by the broker, not the client"),
	noEffect("sasl.oauthbearer.jwks.endpoint.retry.backoff.max.ms", "tokens are validated by the broker, not the client"),
	noEffect("sasl.oauthbearer.jwks.endpoint.url", "tokens are validated by the broker, not the client"),
	noEffect("sasl.oauthbearer.jwt.validator.class", "tokens are validated by the broker, not the client"),
	noEffect("sasl.oauthbearer.scope.claim.name", "tokens are validated by the broker, not the client"),
	noEffect("sasl.oauthbearer.sub.claim.name", "tokens are validated by the broker, not the client"),
	noEffect("ssl.keymanager.algorithm", "the relay uses Go's TLS implementation"),
	noEffect("ssl.trustmanager.algorithm", "the relay uses Go's TLS implementation"),
	noEffect("ssl.provider", "the relay uses Go's TLS implementation"),
	noEffect("ssl.secure.random.implementation", "the relay uses Go's TLS implementation"),
	noEffect("security.providers", "the relay uses Go's TLS implementation"),
	noEffect("sasl.kerberos.service.name", "Kerberos is not used"),
	noEffect("sasl.kerberos.kinit.cmd", "Kerberos is not used"),
	noEffect("sasl.kerberos.min.time.before.relogin", "Kerberos is not used"),
	noEffect("sasl.kerberos.ticket.renew.jitter", "Kerberos is not used"),
	noEffect("sasl.kerberos.ticket.renew.window.factor", "Kerberos is not used"),
	noEffect("session.timeout.ms", "relay.session_timeout applies"),
	noEffect("heartbeat.interval.ms", "it is derived from relay.session_timeout"),
	noEffect("sasl.oauthbearer.method", "sasl.oauthbearer.token.endpoint.url selects the source of tokens"),
	noEffect("api.version.request", "protocol versions are always negotiated"),
	noEffect("socket.keepalive.enable", "TCP keepalive is always on"),
	noEffect("socket.timeout.ms", "request.timeout.ms bounds each request"),
	noEffect("message.timeout.ms", "records never time out; their events stay in the table"),

	consumers("allow.auto.create.topics"), consumers("auto.commit.interval.ms"), consumers("auto.offset.reset"),
	consumers("check.crcs"), consumers("enable.auto.commit"), consumers("exclude.internal.topics"),
	consumers("fetch.max.bytes"), consumers("fetch.max.wait.ms"), consumers("fetch.min.bytes"),
	consumers("group.id"),
	consumers("group.remote.assignor"), consumers("isolation.level"),
	consumers("key.deserializer"), consumers("max.partition.fetch.bytes"), consumers("max.poll.interval.ms"),
	consumers("max.poll.records"), consumers("partition.assignment.strategy"),
	consumers("share.acknowledgement.mode"), consumers("share.acquire.mode"), consumers("value.deserializer"),
}

// pluginPrefixes begin the properties of schema registry clients, serializers and other Java plugins.
var pluginPrefixes = []string{
	"schema.registry.", "basic.auth.", "bearer.auth.", "confluent.", "apicurio.", "ksql.", "spring.json.", "avro.", "specific.",
	"auto.register.schemas", "normalize.schemas", "use.latest.", "key.subject.", "value.subject.", "key.converter", "value.converter",
}

// refusedProperties would change what the relay promises, or belong to another program.
var refusedProperties = []Property{
	refused("transactional.id", "the relay generates its own transactional ids; producers sharing one would fence each other", "remove it"),
	refused("partitioner.class", "Java classes cannot be loaded", "remove it; choose partitions with record.partitioner, record.partition or routes"),
	refused("partitioner.ignore.keys", "ignoring keys would break per-key ordering", "remove it"),
	refused("interceptor.classes", "Java classes cannot be loaded", "remove it"),
	refused("config.providers", "Java classes cannot be loaded", "put secrets in environment variables or files (*_FILE)"),
	refused("ssl.engine.factory.class", "Java classes cannot be loaded", "remove it"),
	refused("sasl.login.class", "Java classes cannot be loaded", "remove it"),
	refused("sasl.oauthbearer.jwt.retriever.class", "Java classes cannot be loaded", "use sasl.oauthbearer.token.endpoint.url"),
	refused("sasl.oauthbearer.assertion.algorithm", assertions, "use a client secret or a token file"),
	refused("sasl.oauthbearer.assertion.claim.aud", assertions, "use a client secret or a token file"),
	refused("sasl.oauthbearer.assertion.claim.exp.seconds", assertions, "use a client secret or a token file"),
	refused("sasl.oauthbearer.assertion.claim.iss", assertions, "use a client secret or a token file"),
	refused("sasl.oauthbearer.assertion.claim.jti.include", assertions, "use a client secret or a token file"),
	refused("sasl.oauthbearer.assertion.claim.nbf.seconds", assertions, "use a client secret or a token file"),
	refused("sasl.oauthbearer.assertion.claim.sub", assertions, "use a client secret or a token file"),
	refused("sasl.oauthbearer.assertion.file", assertions, "use a client secret or a token file"),
	refused("sasl.oauthbearer.assertion.private.key.file", assertions, "use a client secret or a token file"),
	hidden(refused("sasl.oauthbearer.assertion.private.key.passphrase", assertions, "use a client secret or a token file")),
	refused("sasl.oauthbearer.assertion.template.file", assertions, "use a client secret or a token file"),
	refused("bootstrap.controllers", "controllers do not accept records", "list brokers in bootstrap.servers"),
}

const assertions = "signed client assertions are not supported"

func noEffect(name, why string) Property {
	return Property{Name: name, Kind: NoEffect, Doc: "has no effect: " + why}
}

func refused(name, why, fix string) Property {
	return Property{Name: name, Kind: Refused, Doc: why, fix: fix}
}

func consumers(name string) Property {
	return noEffect(name, "it is a consumer setting")
}

func hidden(p Property) Property {
	p.Secret = true
	return p
}
