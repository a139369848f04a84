package starter

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/postrider/postrider/relay/internal/config"
)

func TestFileIsShortAndLoadsLikeTheAnnotatedOne(t *testing.T) {
	t.Parallel()
	load := func(text string, environ []string) *config.Loaded {
		l, err := config.Load(config.Options{File: "-", Stdin: strings.NewReader(text), Environ: environ})
		require.NoError(t, err, text)
		return l
	}
	for _, preset := range config.Presets() {
		annotated, err := config.Template(preset)
		require.NoError(t, err)
		short, err := File(annotated)
		require.NoError(t, err)
		require.Less(t, strings.Count(short, "\n"), 35, short)
		require.NotRegexp(t, `.{111}`, short)
		require.Contains(t, short, "\n  name: outbox\n")
		// Some defaults follow other keys, which a script may set.
		for _, environ := range [][]string{nil, {"POSTRIDER_DATABASE_URL=mysql://app@db/shop"}} {
			require.Equal(t, load(annotated, environ).YAML(false), load(short, environ).YAML(false), preset)
		}
	}
}
