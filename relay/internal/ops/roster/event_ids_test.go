package roster

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/postrider/postrider/relay/internal/config"
)

func TestCollidingIDs_AreRowIDsWithOnePrefixInOneTopic(t *testing.T) {
	const mapped = "database.url: postgres://db/shop\ntopic: orders\noutbox: {table: events, event_id_prefix: shop-, columns: {event_id: id}}\n"
	const tenants = `{discover.schemas: "t_*", outbox.name: "${tenant}"`
	for name, c := range map[string]struct{ entries, problem string }{
		"tenants in one topic":     {tenants + "}", "same ids in one topic"},
		"listed in one topic":      {"{outbox.name: a}, {outbox.name: b, outbox.table: other}", "same event ids to one topic"},
		"a prefix for each tenant": {entries: tenants + `, outbox.event_id_prefix: "${tenant}-"}`},
		"a topic for each tenant":  {entries: tenants + `, topic: "${tenant}"}`},
		"listed in two topics":     {entries: "{outbox.name: a}, {outbox.name: b, outbox.table: other, topic: b}"},
		"ids of their own":         {entries: tenants + ", outbox.columns.event_id: uuid}"},
	} {
		t.Run(name, func(t *testing.T) {
			l, err := config.Load(config.Options{File: "-", Stdin: strings.NewReader(mapped + "outboxes: [" + c.entries + "]")})
			require.NoError(t, err)
			if problems := CollidingIDs(l); c.problem == "" {
				require.Empty(t, problems)
			} else {
				require.ErrorContains(t, problems, c.problem)
			}
		})
	}
}
