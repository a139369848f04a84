package e2e

import (
	"io"
	"net/http"
	"net/http/httptest"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestDoctor_BacklogOfARelayWithAnErrorAsksToCorrectThatError(t *testing.T) {
	t.Parallel()
	running := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		_, _ = io.WriteString(w, `{"relays": [{"state": "polling", "kafka_trouble": "the codec is refused (change kafka.compression.type)"}]}`)
	}))
	defer running.Close()
	r := newRig(t, onSQLite)
	r.ownTable()
	r.insert(3, 1)
	r.exec("UPDATE outbox_events SET created_at = " + r.inYear(2020))
	fixes := r.finds("events.stalled", "--set", "http.listen="+running.Listener.Addr().String())
	require.Contains(t, fixes, "correct the error that the relay reports")
	require.NotContains(t, fixes, "start a relay")
}
