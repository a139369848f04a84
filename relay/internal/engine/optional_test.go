package engine

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/postrider/postrider/relay/internal/event"
)

type capableSink struct{ event.Sink }

func (capableSink) Transactional() bool             { return true }
func (capableSink) AwaitsMarks() bool               { return true }
func (capableSink) NextWriteBytes(last int64) int64 { return last / 2 }

type sinkWrapper struct{ event.Sink }

func (w sinkWrapper) Unwrap() event.Sink { return w.Sink }

func TestWrappedSink_KeepsEveryOptionalMethod(t *testing.T) {
	for _, inner := range []event.Sink{capableSink{}, struct{ event.Sink }{}} {
		wrapped, want := sinkWrapper{sinkWrapper{inner}}, resolveSink(inner)
		require.Equal(t, inner == capableSink{}, want.awaitsMarks)
		want.Sink = wrapped
		require.Equal(t, want, resolveSink(wrapped))
	}
}
