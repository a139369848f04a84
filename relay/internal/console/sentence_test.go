package console

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestSentencesChangeOnlyProse(t *testing.T) {
	t.Parallel()
	for text, want := range map[string]string{
		"it has no offsets\ncheck its name": "It has no offsets\nCheck its name",
		`2 DEAD (error: "topic \"a\"")`:     `2 DEAD (error: “topic "a"”)`,
		`group "points" waits`:              `Group "points" waits`,
		`group "a \"b\" c\\d" waits`:        `Group “a "b" c\d” waits`,
		`run postrider trace "a \"b\""`:     `Run postrider trace "a \"b\""`,
	} {
		require.Equal(t, want, asSentences(text))
	}
	for _, kept := range []string{"", "postrider events list", "relay.claim is rows", "outbox_events is missing", "kafka-topics.sh --create", `GRANT SELECT ON "a\"" TO b;`, "--set x=y", "你好"} {
		require.Equal(t, kept, asSentences(kept))
	}
}
