package event

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/postrider/postrider/internal/base/diagnosis"
)

func TestFailure_Error(t *testing.T) {
	t.Parallel()
	f := &Failure{Class: ClassPermanent, Code: "MESSAGE_TOO_LARGE", Text: "record is 150312 bytes, topic limit 100000"}
	require.Equal(t, "[permanent] MESSAGE_TOO_LARGE: record is 150312 bytes, topic limit 100000", f.Error())
	f.Hint = diagnosis.Say("raise max.message.bytes")
	require.Equal(t, "[permanent] MESSAGE_TOO_LARGE: record is 150312 bytes, topic limit 100000 (raise max.message.bytes)", f.Error())
}
