// Package kafkatest holds what the tests of the packages under kafka share: brokers, faulty networks, a stand-in for
// the engine, and readers that check what was published. It imports none of those packages, so that their own tests can use it.
package kafkatest

import (
	"context"
	"flag"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"go.uber.org/goleak"

	"github.com/postrider/postrider/relay/internal/tests/leak"
)

// HangLimit bounds every wait. It only catches a hang, so no test may depend on how much of it is used.
const HangLimit = time.Minute

// ResponseTimeout is for tests that are not about timeouts. A busy machine can exceed the default of one second.
const ResponseTimeout = 10 * time.Second

// Main is a TestMain that checks for leaked goroutines. The tests mostly wait, so it runs more of them at once than there
// are processors, unless -parallel says otherwise.
func Main(m *testing.M) {
	if err := flag.Set("test.parallel", "12"); err != nil {
		panic(err)
	}
	goleak.VerifyTestMain(m, leak.IgnoreFakeBroker())
}

// Until polls ok on the test's goroutine, and fails the test after HangLimit.
func Until(t testing.TB, what string, ok func() bool) {
	t.Helper()
	for deadline := time.Now().Add(HangLimit); !ok(); time.Sleep(10 * time.Millisecond) {
		require.True(t, time.Now().Before(deadline), "still waiting: %s", what)
	}
}

// Logger writes to the Log.
func (l *Log) Logger() *slog.Logger { return slog.New(slog.NewTextHandler(l, nil)) }

// Context ends after HangLimit. Unlike t.Context, it still works in cleanups.
func Context(t testing.TB) context.Context {
	t.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), HangLimit)
	t.Cleanup(cancel)
	return ctx
}

// Log collects log output. It is safe for concurrent use.
type Log struct {
	mu   sync.Mutex
	text strings.Builder
}

func (l *Log) Write(b []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.text.Write(b)
}

func (l *Log) String() string {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.text.String()
}

// Has reports whether the output contains text.
func (l *Log) Has(text string) bool { return strings.Contains(l.String(), text) }

// File writes a temporary file and returns its path.
func File(t testing.TB, name, content string) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), name)
	require.NoError(t, os.WriteFile(path, []byte(content), 0o600))
	return path
}
