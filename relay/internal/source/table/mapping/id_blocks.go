package mapping

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"time"

	"github.com/postrider/postrider/relay/internal/event"
)

// IDSample is a row's integer id, with what IDBlocks compares it to.
type IDSample struct {
	ID      int64
	Key     string
	Created time.Time
}

// AppendIDSample adds an event to a sample, if it has an integer id and a key.
func AppendIDSample(sample []IDSample, e *event.Event) []IDSample {
	id, err := strconv.ParseInt(string(e.Row), 10, 64)
	if err != nil || e.Key == nil {
		return sample
	}
	return append(sample, IDSample{ID: id, Key: *e.Key, Created: e.CreatedAt})
}

// IDBlocks says why ids seem to be allocated in blocks, as Hibernate does with several instances, or returns "". Such ids do
// not give the order of a key's events.
//
// Ids from one counter can disagree with the times too, when a transaction has waited for a lock. But they do so by no more
// than longestWait, and the ids in between are taken.
func IDBlocks(rows []IDSample, longestWait time.Duration) string {
	const smallestBlock = 10
	rows = slices.SortedFunc(slices.Values(rows), func(a, b IDSample) int { return cmp.Compare(a.ID, b.ID) })
	latest := map[string]int{} // by key, the row with the latest time so far
	var example string
	step := idStep(rows)
	for i, row := range rows {
		j, seen := latest[row.Key]
		if row.Created.IsZero() {
			continue
		} else if !seen || !row.Created.Before(rows[j].Created) {
			latest[row.Key] = i
			continue
		}
		distance := (row.ID - rows[j].ID) / step
		if distance >= smallestBlock && (int64(i-j) < distance/2 || rows[j].Created.Sub(row.Created) > longestWait) {
			if example != "" { // One could be a row that someone inserted by hand.
				return "the ids seem to be allocated in blocks, so they do not give the order of events: " + example
			}
			example = fmt.Sprintf("row %d was created before row %d of the same key", row.ID, rows[j].ID)
		}
	}
	return ""
}

// idStep returns the increment of the counter that sorted ids come from. Within a block, it is 1.
func idStep(rows []IDSample) (step int64) {
	for i := 1; i < len(rows); i++ {
		for rest := rows[i].ID - rows[i-1].ID; rest != 0; {
			step, rest = rest, step%rest
		}
	}
	return max(step, 1)
}
