package mapping

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func TestIDBlocks_TellsBlocksFromLockWaits(t *testing.T) {
	t.Parallel()
	// written returns one key's rows in the order of their times.
	written := func(apart time.Duration, ids ...int64) (rows []IDSample) {
		for i, id := range ids {
			rows = append(rows, IDSample{ID: id, Key: "k", Created: time.Unix(1e9, 0).Add(time.Duration(i) * apart)})
		}
		return rows
	}
	amongOthers := func(rows []IDSample) []IDSample {
		for id := int64(4); id <= 50; id++ {
			rows = append(rows, IDSample{ID: id, Key: "other", Created: time.Unix(1e9, 0)})
		}
		return rows
	}
	require.Contains(t, IDBlocks(written(time.Millisecond, 1, 51, 2, 52, 3, 53), time.Second), "row 51 was created before row 3")
	require.NotEmpty(t, IDBlocks(amongOthers(written(time.Minute, 1, 51, 2, 52, 3, 53)), time.Second), "blocks that are used up")
	require.Empty(t, IDBlocks(amongOthers(written(time.Millisecond, 1, 51, 2, 52, 3, 53)), time.Second), "a busy table, with transactions that wait")
	require.Empty(t, IDBlocks(written(time.Millisecond, 13, 16, 1, 4, 7, 10), time.Second), "a counter with a step of 3")
	require.Empty(t, IDBlocks(amongOthers(written(2*time.Second, 1, 51, 2, 52, 3, 53)), time.Minute), "slow transactions")
	require.Empty(t, IDBlocks(written(time.Minute, 3, 2, 1), time.Second), "backdated events")
	require.Empty(t, IDBlocks(written(time.Minute, 1, 51, 101), time.Second), "one instance that restarts")
}
