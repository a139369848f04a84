package services

import (
	"slices"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"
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
