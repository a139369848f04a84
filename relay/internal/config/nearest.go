package config

// kafkaSynonyms and keySynonyms are other tools' names for our settings. They are only suggested.
var (
	kafkaSynonyms = map[string]string{
		"brokers": "bootstrap.servers", "broker": "bootstrap.servers", "servers": "bootstrap.servers",
		"hosts": "bootstrap.servers", "host": "bootstrap.servers", "url": "bootstrap.servers",
		"addresses": "bootstrap.servers", "seed_brokers": "bootstrap.servers", "bootstrap": "bootstrap.servers",
		"broker_list": "bootstrap.servers", "metadata_broker_list": "bootstrap.servers",
		"user": "sasl.username", "username": "sasl.username", "password": "sasl.password",
		"ssl": "security.protocol", "tls": "security.protocol", "compression": "compression.type",
		"partitioner": "record.partitioner, outside the kafka section",
	}
	keySynonyms = map[string]string{
		"brokers": "kafka.bootstrap.servers", "bootstrap_servers": "kafka.bootstrap.servers",
		"db": "database", "datasource": "database", "dsn": "database.url", "database_url": "database.url",
		"username": "database.user", "batch_size": "relay.batch",
	}
)
