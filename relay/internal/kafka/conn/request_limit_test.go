package conn

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/postrider/postrider/relay/internal/tests/kafkatest"
)

func TestRequestLimit_IsLoweredOnlyByRepeatedCloses(t *testing.T) {
	t.Parallel()
	const size = 800_000
	a, b := kgo.BrokerMetadata{Host: "a", Port: 1}, kgo.BrokerMetadata{Host: "b", Port: 1}
	for name, c := range map[string]struct {
		attempt func(l *requestLimit, began time.Time)
		limit   int
		trouble bool
	}{
		"one outage ends several requests": {attempt: func(l *requestLimit, began time.Time) { l.closed("a:1", size, began) }},
		"the retry is answered": {attempt: func(l *requestLimit, _ time.Time) {
			l.closed("a:1", size, time.Now())
			l.answered(a, size)
		}},
		"only smaller requests and other brokers are answered": {limit: size / 2, attempt: func(l *requestLimit, _ time.Time) {
			l.closed("a:1", size, time.Now())
			l.answered(a, size/2)
			l.answered(b, size)
		}},
		"a small request": {trouble: true, attempt: func(l *requestLimit, _ time.Time) { l.closed("a:1", 1000, time.Now()) }},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s, began := open(t, kafkatest.Properties("a:1"), Options{}), time.Now().Add(-time.Second)
			for range closesToAct {
				c.attempt(&s.requests, began)
			}
			require.Equal(t, c.limit, s.LoweredLimit())
			require.Equal(t, c.trouble, s.Trouble() != nil)
			s.requests.answered(a, size)
			require.NoError(t, s.Trouble())
		})
	}
}
