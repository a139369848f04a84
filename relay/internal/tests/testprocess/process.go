// Package testprocess runs other programs for tests.
package testprocess

import (
	"os"
	"os/exec"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// Process is a program that runs or has ended. Its test must kill it or wait for it.
type Process struct {
	Cmd  *exec.Cmd
	Done chan struct{} // This is closed when the program has ended.
}

// Start runs a command in the background.
func Start(t testing.TB, cmd *exec.Cmd) *Process {
	t.Helper()
	dieWithParent(cmd)
	require.NoError(t, cmd.Start())
	p := &Process{Cmd: cmd, Done: make(chan struct{})}
	go func() {
		_ = cmd.Wait()
		close(p.Done)
	}()
	return p
}

// Exited reports whether the program has ended.
func (p *Process) Exited() bool {
	select {
	case <-p.Done:
		return true
	default:
		return false
	}
}

// Wait returns the exit code, or false if the program still runs after the limit.
func (p *Process) Wait(limit time.Duration) (code int, ended bool) {
	select {
	case <-p.Done:
		return p.Cmd.ProcessState.ExitCode(), true
	case <-time.After(limit):
		return 0, false
	}
}

// Signal sends a signal. After SIGSTOP, it returns once the program is frozen.
func (p *Process) Signal(s os.Signal) error {
	if err := p.Cmd.Process.Signal(s); err != nil {
		return err
	}
	awaitStop(p.Cmd.Process, s)
	return nil
}

// Kill sends SIGKILL and waits for the end.
func (p *Process) Kill() {
	_ = p.Cmd.Process.Kill()
	<-p.Done
}

// Output collects a stream that is read while a program writes it.
type Output struct {
	mu   sync.Mutex
	text strings.Builder
}

func (o *Output) Write(p []byte) (int, error) {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.text.Write(p)
}

func (o *Output) String() string {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.text.String()
}
