package e2e

import (
	"testing"
	"time"
)

func TestSchedule_OnlyAnEventDatedFarAheadIsAWarningInTheConsole(t *testing.T) {
	eachUserTable(t, eachReader, func(_ *testing.T, u userTable) {
		u.drain()
		await := u.startConsoleRelay()
		soon, ahead := time.Now().Add(55*time.Second), time.Now().Add(wrongZone)
		u.write("reminder", "scheduled", time.Now(), ahead)
		u.write("fast clock", "other", soon, soon)
		await("GET", "/api/v1/overview", `"blocked_keys":{"value":1,`)
		await("GET", "/api/v1/overview", `"status":"healthy"`)
		u.write("wrong-zone", "k", ahead, ahead)
		await("GET", "/api/v1/overview", `"code":"events_dated_ahead"`)
		await("GET", "/", "/events?status=AHEAD")
		await("GET", "/events?status=AHEAD", "wrong-zone")
		u.ok("events", "retry", "--status=AHEAD", "--yes")
		await("GET", "/api/v1/overview", `"status":"healthy"`)
	})
}
