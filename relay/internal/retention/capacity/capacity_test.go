package capacity

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func TestQuantitiesAsTyped(t *testing.T) {
	check := func(parse func(string) (float64, error), want float64, texts ...string) {
		for _, text := range texts {
			got, err := parse(text)
			require.Equal(t, want == 0, err != nil, "%q: %v", text, err)
			require.InDelta(t, want, got, 1e-6, text)
		}
	}
	check(ParseRate, 2000, "2000", "2000/s", " 2,000 / sec ", "2K/s", "2e3", "2_000 events per second", "2000 msg/s", "2000tps",
		"120k/min", "120000/m", "7.2M/h", "172.8 million a day", "20000/10s", "２０００／秒", "1.728亿/天", "2\u00a0000/s")
	check(ParseRate, 0, "", "0", "-1/s", "1,5/s", "NaN", "1e999", "2MB/s", "5/0s", "5/", "/s", "5/fortnight")
	check(ParseSize, 1000, "1000", "1KB", "1 kb", "1k", "1,000 bytes", ".001MB")
	check(ParseSize, 1229, "1.2KiB", "1.2Ki")
	check(ParseSize, 0, "", "KB", "-1", "1,5KB", "2GB")
	check(ParsePeriod, 7*day, "7d", "168h", "1w", "7 Days", "1 week", "6d 24h")
	check(ParsePeriod, 0, "7", "0s", "-1d", "1e30 years")
}

func FuzzParseRate(f *testing.F) {
	f.Add("2,000.5k events per 2 days")
	f.Fuzz(func(t *testing.T, s string) {
		if rate, err := ParseRate(s); err == nil {
			require.True(t, rate > 0 && rate <= 1e9)
		}
	})
}

func TestPlan(t *testing.T) {
	plan := func(database string, rate, size float64) map[string]any {
		values := map[string]any{}
		for _, f := range Plan(Input{Database: database, Rate: rate, Size: size, Retention: 7 * day, KafkaRetention: 2 * day, Replicas: 3, ConsumerRate: 500}) {
			values[f.Key] = f.Value
		}
		return values
	}
	require.Subset(t, plan("postgres", 2000, 1000), map[string]any{"rows_per_day": 172.8e6, "payload_bytes_per_day": 172.8e9,
		"table_rows": 1209.6e6, "kafka_bytes": 1244.16e9, "retention_mode": "partition", "source": "tail", "kafka_partitions": 8.0})
	require.Subset(t, plan("mysql", 10, 1000), map[string]any{"retention_mode": "delete", "source": "poll", "kafka_partitions": 3.0})
	require.Subset(t, plan("mysql", 50, 1e6), map[string]any{"retention_mode": "partition", "source": "poll", "kafka_partitions": 11.0})
	require.Subset(t, plan("sqlite", 2000, 1000), map[string]any{"retention_mode": "delete", "source": "poll"})
}

func TestPlan_CountsEachCopyOfARowInTheBinlog(t *testing.T) {
	const rows = 864_000
	for name, c := range map[string]struct {
		changes        Changes
		whole, minimal float64
	}{
		"marked and pruned":      {Changes{Marked: true, Deleted: true}, 4000, 1070},
		"claimed first":          {Changes{Claimed: true, Marked: true, Deleted: true}, 6000, 1130},
		"dropped in a partition": {Changes{Marked: true}, 3000, 1060},
		"deleted without a mark": {Changes{Deleted: true}, 2000, 1010},
	} {
		for database, logs := range map[string]bool{"mysql": true, "mariadb": true, "postgres": false, "sqlite": false} {
			values := map[string]any{}
			for _, f := range Plan(Input{Database: database, Rate: 10, Size: 850, Retention: day, ConsumerRate: 500, Changes: c.changes}) {
				values[f.Key] = f.Value
			}
			if logs {
				require.Subset(t, values, map[string]any{"binlog_bytes_per_day": rows * c.whole, "minimal_binlog_bytes_per_day": rows * c.minimal}, name)
			} else {
				require.NotContains(t, values, "binlog_bytes_per_day", database)
			}
		}
	}
}

func TestPlan_CountsKafkaTransactions(t *testing.T) {
	for name, c := range map[string]struct {
		rate   float64
		change func(*Input)
		want   float64
	}{
		"one for each event":   {50, func(*Input) {}, 50},
		"one after another":    {500, func(*Input) {}, 100},
		"without replicas":     {500, func(in *Input) { in.Replicas = 1 }, 250},
		"two active relays":    {500, func(in *Input) { in.Batching.Relays = 2 }, 200},
		"one reader of a log":  {500, func(in *Input) { in.Batching.Relays, in.LogOnly = 2, true }, 100},
		"spaced":               {50, func(in *Input) { in.Batching.Interval = 100 * time.Millisecond }, 10},
		"full batches":         {30_000, func(in *Input) { in.Batching.Interval = time.Second }, 10},
		"quiet":                {0.1, func(*Input) {}, 0.2},
		"quiet, without marks": {1, func(in *Input) { in.LogOnly = true }, 1},
		"at least once":        {50, func(in *Input) { in.Batching.ExactlyOnce = false }, 0},
	} {
		in := Input{Rate: c.rate, Size: 300, Replicas: 3, Batching: Batching{ExactlyOnce: true, Events: 3000, Bytes: 8 << 20, Relays: 1}}
		c.change(&in)
		require.InDelta(t, c.want, transactions(in).Value, 1e-9, name)
	}
}
