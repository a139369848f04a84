package roster

import (
	"context"
	"fmt"
	"net"
	"strings"
	"sync"

	"github.com/postrider/postrider/internal/base/diagnosis"
	"github.com/postrider/postrider/relay/internal/source/db/dburl"
	"github.com/postrider/postrider/relay/internal/store"
)

// TableOwners refuses a second outbox on a table where the settings do not show it: two names for one host,
// or a search path.
type TableOwners struct {
	mu     sync.Mutex
	owners map[[2]string]Outbox
}

// Claim reserves a table. Shards that were cloned from one database have the same identity, so the address counts too.
func (t *TableOwners) Claim(ctx context.Context, o Outbox, table store.Queue) (release func(), err error) {
	identity, err := table.Identity(ctx)
	if err != nil {
		return nil, err
	}
	addresses := serverAddresses(ctx, o.DatabaseURL())
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, address := range addresses {
		if other, taken := t.owners[[2]string{address, identity}]; taken {
			return nil, diagnosis.Conflict.New("outbox.table",
				fmt.Sprintf("outboxes %q (%s) and %q (%s) use the same table", other.Outbox.Name, other.Label, o.Outbox.Name, o.Label)).
				Say("remove one of them, or correct its database.url or outbox.table")
		}
	}
	if t.owners == nil {
		t.owners = map[[2]string]Outbox{}
	}
	for _, address := range addresses {
		t.owners[[2]string{address, identity}] = o
	}
	return func() {
		t.mu.Lock()
		defer t.mu.Unlock()
		for _, address := range addresses {
			delete(t.owners, [2]string{address, identity})
		}
	}, nil
}

// serverAddresses returns the server as the URL names it, and what that resolves to. With the database's name added,
// it also tells SQLite files apart.
func serverAddresses(ctx context.Context, url string) []string {
	server, database := dburl.Locate(url)
	addresses := []string{server + "/" + database}
	for address := range strings.SplitSeq(server, ",") {
		if host, port, err := net.SplitHostPort(address); err == nil {
			ips, _ := net.DefaultResolver.LookupHost(ctx, host) // without them, the name alone is compared
			for _, ip := range ips {
				addresses = append(addresses, net.JoinHostPort(ip, port)+"/"+database)
			}
		}
	}
	return addresses
}
