package main

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/postrider/postrider/relay/internal/adopt/infer"
)

func TestInferenceListsUnusedColumns(t *testing.T) {
	t.Parallel()
	var out strings.Builder
	require.NoError(t, printInference(&out, &infer.Result{Unmapped: []string{"USE_YN", "note"}}))
	require.Contains(t, out.String(), "unused columns: USE_YN, note\n")
}
