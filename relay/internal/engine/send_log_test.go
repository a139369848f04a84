package engine

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/postrider/postrider/relay/internal/event"
)

func TestTraceID(t *testing.T) {
	t.Parallel()
	e := new(event.Event)
	require.Empty(t, traceID(e))
	for text, want := range map[string]string{
		"00-0af7651916cd43dd8448eb211c80319c-b7ad6b7169203331-01": "0af7651916cd43dd8448eb211c80319c",
		"": "", "00-short-b7ad6b7169203331-01": "", "nonsense": "",
	} {
		e.Headers = []event.Header{{Name: "traceparent", Value: []byte(text)}}
		require.Equal(t, want, traceID(e), text)
	}
}
