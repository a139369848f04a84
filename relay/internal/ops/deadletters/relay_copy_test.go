package deadletters

import (
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/postrider/postrider/inbox/consumer"
)

func TestRun_RefusesCopiesOfInvalidEvents(t *testing.T) {
	t.Parallel()
	for code, want := range map[string]struct{ topic, cause string }{
		"PAYLOAD_INVALID":       {"orders", "schema"},
		"INVALID_CLOUDEVENT":    {"orders", "CloudEvent"},
		"PAYLOAD_NOT_PROTECTED": {"orders", "field rules"},
		"ROW_MALFORMED":         {"", "row is malformed"},
	} {
		t.Run(code, func(t *testing.T) {
			t.Parallel()
			x := newRig(t, inProcess(t), 1)
			x.dead(t, "invalid", "k", consumer.HeaderGroup, "", consumer.HeaderTopic, want.topic, headerCode, code)
			x.dead(t, "later", "k", consumer.HeaderGroup, "", consumer.HeaderTopic, "orders", headerCode, "MESSAGE_TOO_LARGE")
			withheld := &kgo.Record{Topic: x.name, Value: []byte{}}
			for key, value := range map[string]string{
				"event_id": "withheld", consumer.HeaderClass: "permanent", consumer.HeaderTopic: want.topic, headerCode: code, headerWithheld: "true",
			} {
				withheld.Headers = append(withheld.Headers, kgo.RecordHeader{Key: key, Value: []byte(value)})
			}
			require.NoError(t, x.c.ProduceSync(t.Context(), withheld).FirstErr())

			refused := func(id string, toOrigin bool) {
				_, err := x.Run(t.Context(), Act{Do: Replayed, ToOrigin: toOrigin, WithEarlier: true, DryRun: true, Filter: Filter{IDs: []string{id}}})
				require.ErrorContains(t, err, want.cause, id)
				require.ErrorContains(t, err, "postrider events retry")
				require.NotContains(t, err.Error(), "--to-origin")
			}
			refused("withheld", true)
			refused("invalid", true)
			refused("invalid", false)
			if want.topic != "" {
				refused("later", true)
			}
			require.Equal(t, 3, x.act(t, Act{Do: Discarded}).Done)
		})
	}
}
