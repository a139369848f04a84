package config_test

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/postrider/postrider/relay/internal/config"
)

func TestListedWith_KnowsTheListAndItsTenants(t *testing.T) {
	t.Parallel()
	l, err := config.Load(config.Options{File: "-", Stdin: strings.NewReader(`
database.url: postgres://db/shop
outboxes:
  - {outbox: {name: orders, table: a}}
  - {discover.schemas: "tenant_*", outbox.name: "shop-${tenant}"}`)})
	require.NoError(t, err)
	tenant, err := l.Outboxes()[1].Tenant("tenant_a")
	require.NoError(t, err)
	for name, listed := range map[string]bool{"orders": true, "shop-tenant_b": true, "shop-prod-tenant_b": false, "orders2": false} {
		assert.Equal(t, listed, l.Outboxes()[0].ListedWith(name), name)
		assert.Equal(t, listed, tenant.ListedWith(name), name)
	}
	assert.False(t, new(config.Default()).ListedWith("orders"))
}
