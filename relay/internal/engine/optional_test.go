package relay

import (
	"testing"

	"github.com/stretchr/testify/require"
)

type capableSink struct{ Sink }

func (capableSink) Transactional() bool             { return true }
func (capableSink) AwaitsMarks() bool               { return true }
func (capableSink) NextWriteBytes(last int64) int64 { return last / 2 }

type sinkWrapper struct{ Sink }

func (w sinkWrapper) Unwrap() Sink { return w.Sink }

func TestWrappedSink_KeepsEveryOptionalMethod(t *testing.T) {
	for _, inner := range []Sink{capableSink{}, struct{ Sink }{}} {
		wrapped, want := sinkWrapper{sinkWrapper{inner}}, resolveSink(inner)
		require.Equal(t, inner == capableSink{}, want.awaitsMarks)
		want.Sink = wrapped
		require.Equal(t, want, resolveSink(wrapped))
	}
}
