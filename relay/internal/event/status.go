package event

import "time"

// Status is what a relay knows of itself at one moment, for health checks and operators.
type Status struct {
	Active      bool      // owns its table; false before, and while standby
	StandbyFor  string    // who owns the table while this relay waits
	InFlight    int       // events read and not settled
	FlightBytes int64     // their size
	Late        int       // records whose answer is overdue
	BlockedKeys int       // keys behind a blocking event
	LastTick    time.Time // last turn of the reading loop, whatever came of it
	LastPoll    time.Time // last answer of the database to a read, or turn in which there was no lane to read
	LastAck     time.Time // last record acknowledged by Kafka

	PollInterval time.Duration // the longest pause of the reading loop, without a tick or a poll

	// These hold the last error of each kind, until the next success of that kind.
	DatabaseTrouble, KafkaTrouble string

	// Unmarked counts rows whose mark or claim the table has rejected. Only that update is retried.
	Unmarked int
	// UnmarkedDetail names the first few of those rows, each with its cause.
	UnmarkedDetail string
}
