package pgwal

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/postrider/postrider/internal/base/diagnosis"
	"github.com/postrider/postrider/relay/internal/source/cdc"
)

func TestWaitingNamesAnotherUsersTransaction(t *testing.T) {
	eachServer(t, plainTable, func(r *rig) {
		r.init() // It creates the publication.
		r.useNewRole("REPLICATION")
		r.exec("GRANT USAGE ON SCHEMA $name TO $name")
		l, other := r.log(), r.connect()
		w, err := l.Waiting(r.ctx)
		require.NoError(r, err)
		require.Nil(r, w)

		r.execOn(other, "BEGIN", "SELECT pg_current_xact_id()")
		done := make(chan error, 1)
		go func() {
			_, err := l.Init(r.ctx, nil)
			done <- err
		}()
		// Other tests' transactions may come first.
		for w = new(cdc.Wait); w == nil || !strings.Contains(w.Obstacle, fmt.Sprintf("of session %d (", other.PgConn().PID())); time.Sleep(20 * time.Millisecond) {
			w, err = l.Waiting(r.ctx)
			require.NoError(r, err)
		}
		require.Positive(r, w.Age)
		r.fix(diagnosis.Conflict.New("slot", "waits").Say(w.Obstacle))
		require.NoError(r, <-done)
	})
}
