package budget

import (
	"math/rand/v2"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/postrider/postrider/relay/internal/tests/tier"
)

type item int64

func (i item) Size() int64 { return int64(i) }

func TestQueue_TakesTheLongestPrefixWithinTheLimit(t *testing.T) {
	t.Parallel()
	random := rand.New(rand.NewPCG(tier.Seed(t), 0))
	q := NewQueue[item]()
	var model []item
	for range 5000 {
		for range random.IntN(5) {
			next := item(random.IntN(100))
			q.Push([]item{next})
			model = append(model, next)
		}
		limit := Amount{1 + random.IntN(8), random.Int64N(300)}
		var want Amount
		for _, next := range model {
			if want.Events == limit.Events || want.Events > 0 && want.Bytes+next.Size() > limit.Bytes {
				break
			}
			want.Add(next.Size())
		}
		got, open := q.Take(limit)
		require.True(t, open)
		require.Equal(t, append([]item{}, model[:want.Events]...), append([]item{}, got...))
		model = model[want.Events:]
		require.Equal(t, len(model), q.Len())
	}
}

func TestQueue_DrainsAfterClose(t *testing.T) {
	t.Parallel()
	q := NewQueue[item]()
	q.Push([]item{1})
	<-q.Ready()
	q.Close()
	<-q.Ready()
	got, open := q.Take(Amount{10, 10})
	require.Equal(t, []item{1}, got)
	require.True(t, open)
	_, open = q.Take(Amount{10, 10})
	require.False(t, open)
}
