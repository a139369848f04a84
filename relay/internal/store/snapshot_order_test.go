package store

import (
	"fmt"
	"log/slog"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/postrider/postrider/relay/internal/config"
	"github.com/postrider/postrider/relay/internal/event"
)

func TestSnapshotOrderCheck_NoticesBlocksThatSpanBatches(t *testing.T) {
	var log strings.Builder
	cfg := config.Default()
	cfg.Outbox.Preset = "none"
	check := (&LogReader{cfg: NewTarget(&cfg), logger: slog.New(slog.NewTextHandler(&log, nil))}).snapshotOrderCheck()
	for _, block := range []int{0, 50} {
		var batch []*event.Event
		for n := range 3 {
			batch = append(batch, &event.Event{Row: event.RowID(fmt.Sprint(block + n + 1)), Key: new("k"), CreatedAt: time.Unix(int64(100*n+block+1), 0)})
		}
		check(batch)
	}
	require.Contains(t, log.String(), "allocated in blocks")
}
