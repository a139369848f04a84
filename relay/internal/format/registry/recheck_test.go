package registry

import (
	"net/http"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestAVersionThatIsAddedAsAnOutageBeginsIsAwaited(t *testing.T) {
	const noAnswer = 0
	for _, status := range []int{http.StatusUnauthorized, http.StatusForbidden, http.StatusInternalServerError, http.StatusGatewayTimeout, noAnswer} {
		for _, failing := range []string{"/latest", "/versions", "/versions/2"} {
			r := newRig(t)
			r.add("s", records("A id"))
			require.Len(t, r.event("A", `{"id":1}`), 7)
			second := r.add("s", records("A id new"))
			r.add("s", records("A id newer"))
			var up atomic.Bool
			r.fake.Intercept(func(w http.ResponseWriter, req *http.Request) bool {
				if up.Load() || !strings.HasSuffix(req.URL.Path, failing) {
					return false
				}
				if status == noAnswer {
					panic(http.ErrAbortHandler)
				}
				w.WriteHeader(status)
				return true
			})
			for range 2 {
				require.Contains(t, r.event("A", `{"id":1,"new":2}`), "[unavailable]", "%d for %s", status, failing)
				r.age(retryAfter)
			}
			up.Store(true)
			require.Equal(t, second+"\x00\x02\x04", r.event("A", `{"id":1,"new":2}`))
		}
	}
}

func TestInvalidPayloadsShareALookup(t *testing.T) {
	r := newRig(t)
	r.add("s", records("A id"))
	for range 1000 {
		require.Contains(t, r.event("A", `{}`), "does not fit")
	}
	require.Less(t, r.requests.Load(), int64(50))
}
