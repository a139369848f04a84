package position

import (
	"context"
	"crypto/sha256"
	"fmt"

	"github.com/postrider/postrider/relay/internal/event"
)

// Origin says which database server a relay reads from. It is stored with each lane's offset, so its JSON form is
// permanent.
type Origin struct {
	Server string `json:"server"`          // digest of the server, database and table; PostgreSQL's changes at a restart
	Row    string `json:"row,omitempty"`   // the table's oldest row, which a replica has too; only on MySQL
	Event  uint64 `json:"event,omitempty"` // hash of that row's event id
	Down   bool   `json:"down,omitempty"`  // the server is unreachable or read-only
	Since  int64  `json:"since,omitempty"` // start of the relay in Unix milliseconds; of two rivals the later one exits

	// Started tells a MySQL server from a clone of its disk, which can have its host name too. It changes at a restart.
	Started int64 `json:"started,omitempty"`
	// Addresses are digests of the hosts under which relays have reached the outbox, separated by spaces.
	Addresses string `json:"addresses,omitempty"`
	// Last is the event that was published last. A server that lacks it does not continue the outbox's history.
	Last Witness `json:"last,omitzero"`
	// LastAt orders the Last of different relays, which row ids cannot. It is about the time in Unix milliseconds.
	LastAt int64 `json:"last_at,omitempty"`
	// Instance replaces Server where that says too little or too much: for a Galera cluster, and for a SQLite file.
	// Server keeps its value, because the bindings of 0.4.0 have only that.
	Instance string   `json:"instance,omitempty"`
	Handover Handover `json:"handover,omitzero"`
	Numbers  Numbers  `json:"numbers,omitzero"`
}

// Handover is recorded by a command that binds an outbox name, and lasts until a relay has started.
type Handover struct {
	From string `json:"from,omitempty"` // It is the Process that the outbox was taken from, if it was moved.
	To   string `json:"to,omitempty"`   // It has the digests of the command's addresses.
}

// Process is a digest of what SameServer compares.
func (o Origin) Process() string { return Digest(o.Server, o.Started, o.Instance) }

// SameServer reports whether two origins are of one table in one server process. Earlier releases do not record Started.
func (o Origin) SameServer(other Origin) bool {
	if o.Instance != "" && other.Instance != "" {
		return o.Instance == other.Instance
	}
	return o.Server == other.Server && (o.Started == other.Started || o.Started == 0 || other.Started == 0)
}

// Witness names a row and the event in it.
type Witness struct {
	Row   string `json:"row"`
	Event uint64 `json:"event"`
}

// WitnessOf returns the Witness of a row. An event id can be as weak as a row id, so the aggregate counts too.
func WitnessOf(row, eventID, aggregateID string) Witness {
	return Witness{row, event.HashEvent(eventID + "\x00" + aggregateID)}
}

// Server is the database server of this relay.
type Server interface {
	// Origin describes the server as it is now.
	Origin(ctx context.Context) (Origin, error)
	// Contradicts reports whether the table holds a different event in the row that other names.
	Contradicts(ctx context.Context, other Origin) (bool, error)
}

// Digest is the form in which Origin holds names, which are of no concern to other users of the Kafka cluster.
func Digest(parts ...any) string {
	sum := sha256.Sum256(fmt.Appendln(nil, parts...))
	return fmt.Sprintf("%x", sum[:8])
}
