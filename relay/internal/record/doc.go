// Package record turns an event into a Kafka record. A Router chooses its topic, key and partition, and an Encoder builds its value
// and headers. Package encoder sets one up from the configuration, with the formats that need a schema.
package record
