package services

import (
	"slices"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/postrider/postrider/relay/internal/tests/kafkatest"
)

// BenchmarkDjango compares its consumer with that for SQLAlchemy, on the same drivers. Run it with -benchtime 1x.
func BenchmarkDjango(b *testing.B) {
	source := newWorld(b, "", "sqlite")
	source.create()
	source.fillTopic()
	for _, dialect := range []string{"postgres", "mysql"} {
		for _, batch := range []string{"1", "100"} {
			b.Run(dialect+"/batch="+batch, func(b *testing.B) {
				launch := func(language string) *process {
					w := worldWithoutLedger(b, language, dialect)
					return w.launchLine(w.contender(b, false), "ORDERS_TOPIC="+source.name, "POSTRIDER_BATCH="+batch, "MYSQL_DRIVER=mysqldb")
				}
				compareRates(b, "django/sqlalchemy", launch("django"), launch("python"))
			})
		}
	}
}

// BenchmarkSlowHandlers has one partition, and an upsert that waits 20 ms in the database. Run it with -benchtime 1x.
func BenchmarkSlowHandlers(b *testing.B) {
	source := newWorld(b, "", "sqlite")
	kafkatest.CreateTopic(b, source.brokers, source.name, 1, nil)
	source.fill(200*speedKeys, func(*kgo.Record, int) {})
	for _, dialect := range []string{"postgres", "mysql"} {
		launch := func(b *testing.B, language string, isLoop bool, flags ...string) *process {
			w := worldWithoutLedger(b, language, dialect)
			w.exec(map[string]string{
				"postgres": "CREATE FUNCTION slow() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN PERFORM pg_sleep(0.02); RETURN NEW; END';" +
					"CREATE TRIGGER slow BEFORE INSERT ON customer_totals FOR EACH ROW EXECUTE FUNCTION slow()",
				"mysql": "CREATE TRIGGER slow BEFORE INSERT ON customer_totals FOR EACH ROW DO SLEEP(0.02)",
			}[dialect])
			return w.launchLine(append(w.contender(b, isLoop), flags...), "ORDERS_TOPIC="+source.name, "POSTRIDER_CONCURRENCY=32",
				"POSTRIDER_PARTITIONCONCURRENCY=32", "SPRING_DATASOURCE_HIKARI_MAXIMUMPOOLSIZE=34")
		}
		for language, loop := range map[string]string{"async": "python", "django": "django", "spring": "spring"} {
			b.Run(dialect+"/"+language, func(b *testing.B) {
				compareRates(b, "library/loop", launch(b, language, false), launch(b, loop, true))
			})
		}
		b.Run(dialect+"/ParallelConsumer", func(b *testing.B) {
			peer := launch(b, "spring-peer", false, "--spring.profiles.active=parallel", "--spring.kafka.listener.auto-startup=false")
			compareRates(b, "library/peer", launch(b, "spring", false), peer)
		})
	}
}

// BenchmarkBackfills compares a consumer that reads a backfill with one that reads its topic. Run it with -benchtime 1x.
func BenchmarkBackfills(b *testing.B) {
	source := newWorld(b, "", "sqlite")
	source.create()
	source.fillTopic()
	for _, dialect := range []string{"postgres", "mysql"} {
		for _, language := range []string{"go", "python", "django", "spring"} {
			for batch, backlog := range map[string]int{"1": speedBacklog / 4, "100": speedBacklog} {
				b.Run(dialect+"/"+language+"/batch="+batch, func(b *testing.B) {
					w, usual := worldWithoutLedger(b, language, dialect), worldWithoutLedger(b, language, dialect)
					kafkatest.CreateTopic(b, w.brokers, w.name+".replay", partitions, nil)
					w.fill(backlog, func(r *kgo.Record, n int) { w.asBackfilled(r, n) })
					compareRates(b, "backfill/topic", w.launchLine(w.contender(b, false), "POSTRIDER_BATCH="+batch),
						usual.launchLine(usual.contender(b, false), "POSTRIDER_BATCH="+batch, "ORDERS_TOPIC="+source.name))
					require.Less(b, w.applied(), backlog, "the backfill ended during the measurement")
				})
			}
		}
	}
}

// compareRates lets two consumers take short turns, in alternating order. It reports the first one's rate as a multiple of the other's.
func compareRates(b *testing.B, unit string, first, second *process) {
	for _, p := range []*process{first, second} {
		p.w.await("the first event", func() bool { return p.w.applied() > 0 })
		require.NoError(b, p.Cmd.Process.Signal(syscall.SIGSTOP))
	}
	warmUp := 3
	if isSpring(first.w.language) { // Java compiles meanwhile.
		warmUp = 35
	}
	var ratios, rates []float64
	for round := range warmUp + 2*speedRounds {
		var one, other float64
		if round%2 == 0 {
			one, other = first.turn(), second.turn()
		} else {
			other, one = second.turn(), first.turn()
		}
		ratios, rates = append(ratios, one/other), append(rates, one)
	}
	ratios = slices.Sorted(slices.Values(ratios[warmUp:]))
	require.Less(b, max(first.w.applied(), second.w.applied()), speedBacklog, "the backlog ended during the measurement")
	b.ReportMetric(0, "ns/op")
	b.ReportMetric(slices.Sorted(slices.Values(rates[warmUp:]))[speedRounds], "events/s")
	b.ReportMetric(ratios[len(ratios)/2], unit)
	b.ReportMetric(ratios[len(ratios)/4], "lower-quartile")
	b.ReportMetric(ratios[3*len(ratios)/4], "upper-quartile")
}
