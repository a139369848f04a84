package failure

import (
	"database/sql"
	"errors"
	"io"
	"testing"
	"time"

	"github.com/postrider/postrider/inbox"
	"github.com/postrider/postrider/outbox"
)

// The TestFailurePolicy tests of the relay module put the real drivers' errors through a whole consumer.
type state string

func (s state) Error() string    { return "permission denied for table t" }
func (s state) SQLState() string { return string(s) }

func TestDecide_DependsOnThePhase(t *testing.T) {
	for err, want := range map[error][Startup + 1]Action{
		// Begin, Own, Handler, Commit, Startup
		state("40P01"):         {Wait, Wait, Wait, Wait, Wait},
		state("42501"):         {Wait, Wait, Wait, Wait, Fail},
		state("57014"):         {Wait, Wait, Grace, Grace, Wait},
		state("42P01"):         {Wait, Wait, Fail, Fail, Fail},
		state("25P02"):         {Fail, Fail, Fail, Fail, Fail},
		io.EOF:                 {Wait, Wait, Fail, Wait, Fail},
		sql.ErrTxDone:          {Fail, Fail, Fail, Fail, Fail},
		inbox.ErrBeforeHorizon: {Fail, Fail, Fail, Fail, Fail},
		ErrSilent:              {Wait, Wait, Wait, Wait, Wait},
		ErrPoolFull:            {Requeue, Requeue, Requeue, Requeue, Requeue},
		&SetupError{}:          {Stop, Stop, Stop, Stop, Stop},
	} {
		for phase, want := range want {
			if got, _ := Decide(Attempt{Dialect: outbox.Postgres, Phase: Phase(phase), Err: err}, History{}, time.Now(), time.Minute); got != want {
				t.Errorf("%#v in phase %d: got %s, want %s", err, phase, got, want)
			}
		}
	}
}

func TestDecide_OnlyRetryAfterRestartsTheGracePeriod(t *testing.T) {
	var h History
	start, timeout := time.Now(), state("57014")
	for _, step := range []struct {
		minute time.Duration
		err    error
		want   Action
	}{
		{0, state("40P01"), Wait}, {100, timeout, Grace}, {101, io.EOF, Fail}, {102, state("40P01"), Wait}, {114, timeout, Grace},
		{115, timeout, Fail}, {116, timeout, Fail}, {117, state("40P01"), Wait}, {118, &RetryAfter{Reason: timeout}, Delay}, {119, timeout, Grace},
	} {
		var got Action
		a := Attempt{Dialect: outbox.Postgres, Phase: Handler, Err: step.err}
		if got, h = Decide(a, h, start.Add(step.minute*time.Minute), 15*time.Minute); got != step.want {
			t.Errorf("minute %d: got %s, want %s", step.minute, got, step.want)
		}
	}
}

func TestDecide_AnOutageDoesNotCountAsLostConnections(t *testing.T) {
	var h History
	for n := 1; n <= 12; n++ {
		for _, phase := range []Phase{Begin, Own, []Phase{Handler, Commit}[n%2]} {
			var got Action
			got, h = Decide(Attempt{Dialect: outbox.MySQL, Phase: phase, Err: io.EOF, Disconnected: true}, h, time.Now(), 0)
			if (got == Fail) != (phase >= Handler && n > 10) {
				t.Errorf("loss %d in phase %d: got %s", n, phase, got)
			}
		}
	}
}

func FuzzDecide_TextAloneMeansNothingOnPostgreSQL(f *testing.F) {
	for _, text := range []string{"Error 1213 (40001): Deadlock", "database is locked (5)", "deadlock (SQLSTATE 40P01)", "Error 1290: "} {
		f.Add(text)
	}
	f.Fuzz(func(t *testing.T, text string) {
		for _, d := range outbox.Dialects() {
			got, _ := Decide(Attempt{Dialect: d, Phase: Handler, Err: errors.New(text)}, History{}, time.Now(), time.Minute)
			if got != Fail && (d == outbox.Postgres || got != Wait && got != Grace) {
				t.Errorf("%s: got %s", d, got)
			}
		}
	})
}
