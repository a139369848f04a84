package ops_test

import (
	"strconv"
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/postrider/postrider/internal/decode/cloudevents"
	"github.com/postrider/postrider/payload/protect"
	"github.com/postrider/postrider/relay/internal/config"
	"github.com/postrider/postrider/relay/internal/ops"
	"github.com/postrider/postrider/relay/internal/ops/deadletters"
	"github.com/postrider/postrider/relay/internal/record"
)

func TestMaskDeadLetter(t *testing.T) {
	const plain, masked = `{"card": "SECRET", "n": 1.0}`, `{"card": "***", "n": 1.0}`
	for name, c := range map[string]struct {
		envelope                       record.Envelope
		eventType, header, value, want string // nothing wanted: an error
	}{
		"plain":       {"none", "Paid", "", plain, masked},
		"no type":     {"none", "", "", plain, masked},
		"no rule":     {"none", "Other", "", "text", "text"},
		"not JSON":    {"none", "Paid", "", "SECRET", ""},
		"envelope":    {"json", "Paid", "", `{"payload":` + plain + `}`, masked},
		"no envelope": {"json", "Paid", "", plain, ""},
		"eventuate":   {"eventuate", "Paid", "", `{"payload":` + strconv.Quote(plain) + `}`, masked},
		"CloudEvent":  {"none", "Paid", cloudevents.WrappedHeader, `{"specversion":"1.0","id":"e","source":"/s","type":"Paid","data":` + plain + `}`, masked},
	} {
		t.Run(name, func(t *testing.T) {
			cfg := config.Default()
			cfg.Record.Envelope = c.envelope
			cfg.Protect.Rules = []protect.Rule{{EventType: "Paid", Encrypt: []string{"card"}}, {EventType: "Refunded", Hash: []string{"card"}}}
			got, err := ops.MaskDeadLetter(&cfg, &deadletters.Full{Letter: deadletters.Letter{Group: "g", Type: c.eventType},
				Headers: []kgo.RecordHeader{{Key: c.header}}, Payload: []byte(c.value)})
			require.Equal(t, c.want == "", err != nil, err)
			require.Equal(t, c.want, string(got))
		})
	}
}
