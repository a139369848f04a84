package services

import (
	"fmt"
	"os"
	"regexp"
	"strconv"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/postrider/postrider/relay/internal/tests/kafkatest"
)

// BenchmarkConsumers times one replica on a backlog, beside its article's loop and Spring's copied package of 0.6.0, in
// alternating rounds. Run it with -benchtime 1x.
func BenchmarkConsumers(b *testing.B) {
	for round := range 3 {
		for _, language := range []string{"python", "spring"} {
			b.Run(fmt.Sprint(language, "/article/", round), func(b *testing.B) { timeDrain(b, language, article) })
			b.Run(fmt.Sprint(language, "/example/", round), func(b *testing.B) { timeDrain(b, language, current) })
		}
		b.Run(fmt.Sprint("spring/copy/", round), func(b *testing.B) { timeDrain(b, "spring", released) })
	}
}

// BenchmarkPython times the package beside the file of 0.6.0, on eight partitions, in alternating rounds. Run it with -benchtime 1x.
func BenchmarkPython(b *testing.B) {
	for round := range 3 {
		for _, dialect := range []string{"postgres", "mysql"} {
			for _, c := range []struct {
				name, wait, concurrency string
				released                bool
				events                  int
			}{
				{"upsert/file", "0", "1", true, 12_000}, {"upsert/package", "0", "1", false, 12_000},
				{"waiting/file", "0.01", "1", true, 1_200}, {"waiting/package", "0.01", "8", false, 6_000},
			} {
				b.Run(fmt.Sprint(dialect, "/", c.name, "/", round), func(b *testing.B) {
					var env []string
					if c.released {
						env = append(env, releasedFile(b))
					}
					w := newWorld(b, "python", dialect)
					w.timeDrain(b, 8, c.events, func() { w.launchLine(timedShop(b, c.wait, c.concurrency), env...) })
				})
			}
		}
	}
}

// BenchmarkPythonMemory reports the peak memory of a consumer that has applied 5,000 events of a backlog.
func BenchmarkPythonMemory(b *testing.B) {
	for _, backlog := range []int{100_000, 1_000_000} {
		b.Run(fmt.Sprint(backlog), func(b *testing.B) {
			w := newWorld(b, "python", "postgres")
			w.create()
			client := kafkatest.Client(b, w.brokers)
			for i := range backlog {
				client.Produce(b.Context(), w.record(w.event("OrderCreated", fmt.Sprint("k", i%customers))), nil)
			}
			require.NoError(b, client.Flush(b.Context()))
			replica := w.launchLine(timedShop(b, "0", "4"))
			w.awaitBooked(5_000)
			status, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", replica.Cmd.Process.Pid))
			require.NoError(b, err)
			peak, err := strconv.ParseFloat(string(regexp.MustCompile(`VmHWM:\s*(\d+)`).FindSubmatch(status)[1]), 64)
			require.NoError(b, err)
			b.ReportMetric(peak/1024, "MiB")
			b.ReportMetric(0, "ns/op")
		})
	}
}

func timedShop(b *testing.B, wait, concurrency string) []string {
	return []string{python(b), "testdata/python/timed_shop.py", wait, concurrency}
}

const customers = 1_000

func timeDrain(b *testing.B, language string, v variant) {
	w := newWorld(b, language, databases[language][0])
	w.timeDrain(b, partitions, 20_000, func() { w.launch(v) })
}

// timeDrain leaves out the first quarter of the events, so that starting and joining do not count.
func (w *world) timeDrain(b *testing.B, topicPartitions, total int, launch func()) {
	w.create()
	if topicPartitions > partitions {
		_, err := w.admin.UpdatePartitions(b.Context(), topicPartitions, w.name)
		require.NoError(b, err)
	}
	relay := w.run(w.postriderCommand("run"))
	w.exec(map[string]string{"postgres": "DROP FUNCTION book CASCADE", "mysql": "DROP TRIGGER book_first; DROP TRIGGER book_next"}[w.dialect])
	var events []event
	for i := range total {
		events = append(events, w.event("OrderCreated", fmt.Sprint("k", i%customers)))
	}
	w.write(events...)
	w.awaitPublished()
	relay.end(syscall.SIGTERM)

	launch()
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
