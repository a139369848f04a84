package health

import (
	"context"
	"errors"
	"io"
	"testing"
	"testing/synctest"
)

func TestBoard_AProblemLastsUntilItsLastWaiterHasGone(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var b Board
		var applied, revoked Waiter
		ctx, revoke := context.WithCancel(t.Context())
		defer revoke()
		if !b.ReportWait(ctx, &applied, "p", io.EOF) || b.ReportWait(ctx, &applied, "p", io.EOF) || b.ReportWait(ctx, &revoked, "p", io.EOF) {
			t.Error("the problem is not logged exactly once")
		}
		if applied.Release(); b.Count("p") != 1 || !errors.Is(b.Err(), io.EOF) {
			t.Errorf("with one waiter left: %d waiters, %v", b.Count("p"), b.Err())
		}
		revoke()
		if synctest.Wait(); b.Err() != nil {
			t.Errorf("with none left: %v", b.Err())
		}
	})
}
