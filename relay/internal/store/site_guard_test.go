package store

import (
	"context"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/postrider/postrider/relay/internal/db/position"
)

type memoryLedger struct {
	position.Ledger
	bound position.Binding
}

func (l *memoryLedger) Load(context.Context) (position.Binding, error) { return l.bound, nil }

func (l *memoryLedger) Save(_ context.Context, b position.Binding) error {
	l.bound = b
	return nil
}

type fixedServer struct{ position.Server }

func (fixedServer) Origin(context.Context) (position.Origin, error) {
	return position.Origin{Server: "db", Started: 1}, nil
}

func TestGuard_KeepsTheAddressOfARelayThatStartedLater(t *testing.T) {
	ledger := &memoryLedger{bound: position.Binding{Table: "t", Origin: &position.Origin{Server: "db", Started: 1, Addresses: "theirs"}}}
	site := position.SiteOf("t", &position.Site{Server: fixedServer{}, Address: "mine", Ledger: ledger})
	_, err := site.Refresh(t.Context())
	require.NoError(t, err)
	g := &Guard{Site: site, sampledAt: time.Now(), saved: position.Binding{Sample: position.Witness{Row: "1"}}}
	g.save(t.Context())
	require.Equal(t, "mine theirs", ledger.bound.Origin.Addresses)
}
