package logrelay

import (
	"context"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/postrider/postrider/relay/internal/event"
	"github.com/postrider/postrider/relay/internal/source/cdc"
)

// reminderTable parks anything, and gives one answer about every reminder.
type reminderTable struct {
	Parked
	distant bool
}

func (reminderTable) Park(context.Context, int64, []cdc.Change) error { return nil }
func (r reminderTable) Distant(cdc.Change) bool                       { return r.distant }

func TestBookmarkIsWrittenEarlyOnlyForAReminderThatIsNear(t *testing.T) {
	for _, distant := range []bool{false, true} {
		s := &session{Relay: New(Options{Parked: reminderTable{distant: distant}, OnParked: func() {}}), stored: &Checkpoint{Park: []int{0}}}
		s.bookmarks.writtenAt = time.Now().Add(-bookmarkWhileDue)
		require.NoError(t, s.apply(t.Context(), []cdc.Change{{Event: &event.Event{NotBefore: time.Now()}}}))
		require.Equal(t, !distant, s.bookmarks.due())
	}
}
