package doctor

import (
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/postrider/postrider/relay/internal/config"
)

// A Capacity reads only the configuration, so none of these addresses is resolved or contacted.
func TestCapacity_WarnsAtTheLimitsOfMSKServerless(t *testing.T) {
	const serverless = "boot-example.c1.kafka-serverless.eu-west-1.amazonaws.com:9098"
	for name, c := range map[string]struct {
		seeds, relay, want string
		outboxes           int
		finding            bool
	}{
		"below the limit": {seeds: serverless, relay: "{}", outboxes: 7, want: "7 outboxes need 112 compacted partitions"},
		"at the limit":    {seeds: serverless, relay: "{lanes: 6}", outboxes: 20, want: "MSK Serverless allows 120", finding: true},
		"one large":       {seeds: "a:1, " + serverless, relay: "{lanes: 128}", outboxes: 1, want: "1 outbox needs 128", finding: true},
		"connections":     {seeds: serverless, relay: "{lanes: 1}", outboxes: 110, want: "3080 with three", finding: true},
		"provisioned":     {seeds: "b-1.example.c1.kafka.eu-west-1.amazonaws.com:9098", relay: "{}", outboxes: 20, want: "320 compacted partitions"},
		"a similar name":  {seeds: "a.kafka-serverless.eu-west-1.amazonaws.com.test:9098", relay: "{}", outboxes: 20, want: "320 compacted partitions"},
	} {
		t.Run(name, func(t *testing.T) {
			loaded, err := config.Load(config.Options{File: "-",
				Stdin: strings.NewReader("database.url: postgres://db/shop\nkafka: {bootstrap.servers: '" + c.seeds + "'}\nrelay: " + c.relay)})
			require.NoError(t, err)
			var capacity Capacity
			for range c.outboxes {
				capacity.add(&loaded.Config, true)
			}
			r := capacity.Report(nil)
			require.Equal(t, c.finding, len(r.Findings) == 1)
			all := slices.Concat(r.Findings, r.Notes)
			require.Len(t, all, 1)
			require.Contains(t, all[0].Evidence.String(), c.want)
			require.Empty(t, capacity.Report([]string{"kafka.capacity"}).Findings)
		})
	}
}
