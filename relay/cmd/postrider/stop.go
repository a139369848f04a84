package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"strings"
	"sync"
	"time"

	"github.com/spf13/cobra"

	"github.com/postrider/postrider/relay/internal/text/advice"
)

// How long a command may go on after a signal or --timeout.
const (
	startupGrace = time.Second      // until the configuration is loaded there is nothing to clean up
	commandGrace = 5 * time.Second  // to close connections and print a partial result
	changeGrace  = 15 * time.Second // to learn the outcome of a change in progress
)

// stopper ends a command whose work ignores its context, such as a parser or a read from a pipe. Every command is
// safe against a crash, so the process can exit in the middle of it.
type stopper struct {
	mu    sync.Mutex
	grace time.Duration
}

// allow extends the time that the command has to end by itself.
func (s *stopper) allow(grace time.Duration) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.grace = max(s.grace, grace)
}

func (s *stopper) left(stopped time.Time) time.Duration {
	s.mu.Lock()
	defer s.mu.Unlock()
	return max(s.grace, startupGrace) - time.Since(stopped)
}

// execute runs the command and returns its exit code. Once ctx or --timeout has ended, it waits only for the grace
// period, and then leaves the command's goroutine behind.
func (c *cli) execute(ctx context.Context, root *cobra.Command) int {
	c.limited = make(chan context.Context, 1)
	done := make(chan int, 1)
	go func() {
		cmd, err := root.ExecuteContextC(ctx)
		if errors.Is(err, context.Canceled) || errors.Is(err, context.DeadlineExceeded) {
			err = because(cmd.Context(), err)
		}
		var message strings.Builder
		code := report(&message, err, c.invocation())
		if message.Len() > 0 {
			fmt.Fprint(c.errOut, message.String())
		}
		done <- code
		c.stopTimer()
	}()
	for watched := ctx; ; {
		select {
		case code := <-done:
			return code
		case watched = <-c.limited:
		case <-watched.Done():
			return c.awaitEnd(done, context.Cause(watched))
		}
	}
}

func (c *cli) awaitEnd(done <-chan int, cause error) int {
	for stopped := time.Now(); c.stopper.left(stopped) > 0; {
		select {
		case code := <-done:
			return code
		case <-time.After(c.stopper.left(stopped)):
		}
	}
	return abandon(c.errOut, cause)
}

// abandon does not depend on stderr, which may be the pipe that blocks the command.
func abandon(errOut io.Writer, cause error) int {
	reported := make(chan int, 1)
	err := fmt.Errorf("exiting with work in progress: %w", cause)
	go func() { reported <- report(errOut, err, advice.Invocation{}) }()
	select {
	case <-reported:
	case <-time.After(time.Second):
	}
	return exitFailed
}
