// Package event is the relay's vocabulary: an Event, its Record, and its Outcome. It also has the ports through which the engine
// works: a Store, a Sink and Lanes, whose comments are their specification. It knows no database, Kafka client or configuration.
package event
