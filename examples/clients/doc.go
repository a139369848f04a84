// Package clients tests two consumers that use the inbox table without inbox/consumer: one with franz-go, and one with sarama.
// Both follow docs/consume/other-clients.md. Package process has what they share, and package points their handler.
//
// They read CLIENT_DATABASE_URL (PostgreSQL), CLIENT_KAFKA (a broker's address), CLIENT_GROUP and CLIENT_TOPIC.
package clients
