package services

import (
	"fmt"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// BenchmarkConsumers times one replica on a backlog, beside its article's loop, in alternating rounds.
// Run it with -benchtime 1x.
func BenchmarkConsumers(b *testing.B) {
	for round := range 3 {
		for _, language := range []string{"python", "spring"} {
			b.Run(fmt.Sprint(language, "/article/", round), func(b *testing.B) { timeDrain(b, language, article) })
			b.Run(fmt.Sprint(language, "/example/", round), func(b *testing.B) { timeDrain(b, language, current) })
		}
	}
}

const customers = 1_000

// timeDrain leaves out the first quarter of the events, so that starting and joining do not count.
func timeDrain(b *testing.B, language string, v variant) {
	const total = 20_000
	w := newWorld(b, language, databases[language][0])
	w.create()
	relay := w.run(w.postriderCommand("run"))
	w.exec(map[string]string{"postgres": "DROP FUNCTION book CASCADE", "mysql": "DROP TRIGGER book_first; DROP TRIGGER book_next"}[w.dialect])
	var events []event
	for i := range total {
		events = append(events, w.event("OrderCreated", fmt.Sprint("k", i%customers)))
	}
	w.write(events...)
	w.awaitPublished()
	relay.end(syscall.SIGTERM)

	w.launch(v)
	var applied, spent int
	awaitApplied := func(n int) {
		w.await(fmt.Sprint(n, " orders"), func() bool {
			query := "SELECT coalesce(sum(orders), 0), coalesce(round(sum(spent)), 0) FROM customer_totals"
			require.NoError(b, w.db.QueryRow(query).Scan(&applied, &spent))
			return applied >= n
		})
	}
	awaitApplied(total / 4)
	began, before := time.Now(), applied
	awaitApplied(total)
	b.ReportMetric(float64(total-before)/time.Since(began).Seconds(), "events/s")
	b.ReportMetric(0, "ns/op")
	require.Equal(b, total*(total+1)/2, spent)
}
