package progress

import (
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"
)

// Compaction works by key, and other releases look for these headers.
func TestRecords_KeepTheirKeysAndHeaders(t *testing.T) {
	t.Parallel()
	require.Equal(t, "1/5", SlotKey(1, 5, true, 0))
	require.Equal(t, "1/5/2", SlotKey(1, 5, true, 2))
	require.Equal(t, "copies/1/5", SlotKey(1, 5, false, 0))
	require.Equal(t, "unmarked/998/8000000000000005", string(UnmarkedRecord("c", 3, goldenRows[1]).Key))

	checkpoint := CheckpointRecord("c", "id", []byte("position"))
	require.Equal(t, "checkpoint", string(checkpoint.Key))
	require.Equal(t, []kgo.RecordHeader{{Key: "transaction", Value: []byte("id")}, {Key: "checkpoint", Value: []byte("position")}}, checkpoint.Headers)
	require.Equal(t, Encode(nil), checkpoint.Value)
	require.Equal(t, &kgo.Record{Topic: "c", Key: []byte("binding"), Value: Encode(nil), Headers: []kgo.RecordHeader{{Key: "binding", Value: []byte("{}")}}},
		BindingRecord("c", []byte("{}")))
}
