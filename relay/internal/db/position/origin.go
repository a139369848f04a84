package position

import "context"

// Origin says which database server a relay reads from. It is stored with each lane's offset, for databases that
// have no identity which a primary shares with its replicas and with nobody else.
type Origin struct {
	Server string `json:"server"`          // digest of the server, database and table
	Row    string `json:"row,omitempty"`   // the table's oldest row, which a replica has too
	Event  uint64 `json:"event,omitempty"` // hash of that row's event id
	Down   bool   `json:"down,omitempty"`  // the server is unreachable or read-only
	Since  int64  `json:"since,omitempty"` // start of the relay in Unix milliseconds; of two rivals the later one exits
}

// Server is the database server of this relay.
type Server interface {
	// Origin describes the server as it is now.
	Origin(ctx context.Context) (Origin, error)
	// Contradicts reports whether the table holds a different event in the row that other names.
	Contradicts(ctx context.Context, other Origin) (bool, error)
	// Shared reports whether another relay may be working on this server's table.
	Shared(ctx context.Context) (bool, error)
}

// ServerOf returns the Server of a store, or nil if the store's identity already names its server.
func ServerOf(store any) Server {
	if s, ok := store.(interface{ Server() Server }); ok {
		return s.Server()
	}
	return nil
}
