package main

import (
	"bytes"
	"context"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func environment(values map[string]string) func(string) string {
	return func(name string) string { return values[name] }
}

func TestRun_ExitCodes(t *testing.T) {
	t.Parallel()
	for line, want := range map[string]int{
		"": 2, "al": 2, "consume": 2, "all points": 2, "help": 0, "consume points": 1, "load -help": 0, "load": 1, "load -x": 2,
	} {
		var out, errOut bytes.Buffer
		require.Equal(t, want, run(t.Context(), strings.Fields(line), environment(nil), &out, &errOut), "%s: %s", line, errOut.String())
	}
	var errOut bytes.Buffer
	require.Equal(t, 1, run(t.Context(), []string{"all"}, environment(map[string]string{"ORDERS_STAGE": "two"}), nil, &errOut))
	require.Contains(t, errOut.String(), `ORDERS_STAGE is "two", want 1, 2 or 3`)
}

// TestRun_LoadBesideAll runs the whole and its load as two command lines, as the tutorial does, with a stop at the end.
func TestRun_LoadBesideAll(t *testing.T) {
	t.Parallel()
	env := map[string]string{"ORDERS_DATABASE_URL": "sqlite:" + t.TempDir(), "ORDERS_LISTEN": "127.0.0.1:0"}
	ctx, stop := context.WithTimeout(t.Context(), 60*time.Second)
	defer stop()
	log := &lines{seen: make(chan string, 1)}
	ended := make(chan int)
	go func() { ended <- run(ctx, []string{"all"}, environment(env), nil, log) }()
	env2 := map[string]string{"ORDERS_DATABASE_URL": env["ORDERS_DATABASE_URL"], "ORDERS_LISTEN": <-log.seen}
	var out, errOut bytes.Buffer
	code := run(ctx, []string{"load", "-rate", "20", "-for", "1s"}, environment(env2), &out, &errOut)
	require.Equal(t, 0, code, errOut.String())
	require.Contains(t, out.String(), "20 orders placed, 0 refused, 20 seen by all five services")
	stop()
	require.Equal(t, 0, <-ended)
}

// lines waits in the log for the address.
type lines struct {
	seen chan string
	told bool
}

func (l *lines) Write(text []byte) (int, error) {
	if _, rest, found := strings.Cut(string(text), `msg="accepting orders" http=`); found && !l.told {
		l.told = true
		address, _, _ := strings.Cut(rest, " ")
		l.seen <- address
	}
	return len(text), nil
}
