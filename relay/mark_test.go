package relay

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
)

func TestSettler_GathersOnlyAFewMarks(t *testing.T) {
	const soon = 5 * time.Millisecond
	for name, c := range map[string]struct {
		happens func(*settler)
		want    time.Duration
	}{
		"a few arrive":    {func(s *settler) { s.push(make([]pendingMark, 3)) }, markSpacing},
		"many arrive":     {func(s *settler) { s.push(make([]pendingMark, smallMarks)) }, soon},
		"the relay stops": {(*settler).end, soon},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				s, began := &settler{maxBatch: 6000, ready: make(chan struct{}, 1)}, time.Now()
				time.AfterFunc(soon, func() { c.happens(s) })
				s.gather(began.Add(markSpacing))
				require.Equal(t, c.want, time.Since(began))
			})
		})
	}
}
