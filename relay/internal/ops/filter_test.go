package ops

import (
	"net/url"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/postrider/postrider/internal/base/diagnosis"
)

func FuzzFilterSurvivesARoundTrip(f *testing.F) {
	for _, seed := range []string{"", "status=dead,+failed&status=DEAD&id=a&id=b", "since=7d&key=+k&error=%27&type=&limit=5", "since=0", "key=%ff", "x=1"} {
		f.Add(seed)
	}
	f.Fuzz(func(t *testing.T, raw string) {
		query, _ := url.ParseQuery(raw)
		want, err := ParseFilter(query, "after")
		if err != nil {
			require.Equal(t, diagnosis.Usage, diagnosis.As(err).Kind)
			return
		}
		got, err := ParseFilter(FilterValues(want))
		require.NoError(t, err)
		got.Limit, got.After = want.Limit, want.After
		require.Equal(t, want, got)
	})
}
