// Package mutation runs tests against mutated code and decides whether they caught the mutation.
package mutation

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"regexp"
	"time"
)

var (
	failure     = regexp.MustCompile(`(?m)^(--- FAIL|panic): `)
	testTimeout = regexp.MustCompile(`(?m)^panic: test timed out`)
)

// Run runs a test binary with extra environment variables. caught is true only if a test failed or panicked.
// A run that times out, is killed or cannot start says nothing about the tests, and returns an error.
func Run(ctx context.Context, limit time.Duration, env []string, bin string, args ...string) (out string, caught bool, err error) {
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	cmd := exec.CommandContext(ctx, bin, args...)
	cmd.Env = append(os.Environ(), env...)
	cmd.WaitDelay = time.Second
	raw, err := cmd.CombinedOutput()
	out = string(raw)
	switch {
	case err == nil:
		return out, false, nil
	case ctx.Err() != nil || testTimeout.MatchString(out):
		return out, false, fmt.Errorf("mutation not caught: the run timed out (limit %s)", limit)
	case !failure.MatchString(out):
		return out, false, fmt.Errorf("mutation not caught: the run ended without a test failure: %w\n%s", err, out)
	}
	return out, true, nil
}
