package registry

import (
	"net/http"
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/sr"
)

func TestAWholePartIsRoundedOnlyIfNoVersionHoldsIt(t *testing.T) {
	const number, asFloat, asInt = "25000001", "\x20\xbc\xbe\x4b", "\x82\xe1\xeb\x17"
	r := newRig(t)
	r.add("s", sr.Schema{Schema: `"float"`})
	require.Len(t, r.event("", "1"), headerSize+4)
	exact := r.add("s", sr.Schema{Schema: `"int"`})
	r.status.Store(http.StatusServiceUnavailable)
	require.Contains(t, r.event("", number), "[unavailable]")
	r.status.Store(0)
	r.age(retryAfter)
	require.Equal(t, exact+asInt, r.event("", number), "a version that was not cached")

	latest := r.add("s", sr.Schema{Schema: `{"type":"float","revision":3}`})
	r.age(refreshAfter)
	r.warnings = nil
	require.Equal(t, exact+asInt, r.event("", number), "an older version")
	require.Equal(t, latest+asFloat, r.event("", "25000000.5"))
	require.Equal(t, []string{`subject "s": the document (float) is rounded to the precision of its type`}, r.warnings)

	before := r.requests.Load()
	r.age(retryAfter)
	require.Equal(t, latest+asFloat, r.event("", "25000000.5"))
	require.Equal(t, before, r.requests.Load())
	r.status.Store(http.StatusServiceUnavailable)
	r.age(refreshAfter)
	require.Equal(t, latest+asFloat, r.event("", "25000000.5"), "known rounding does not wait for the registry")
}
