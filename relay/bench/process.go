package main

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"time"
)

// program is the built command line, shared by all children.
var program struct {
	sync.Mutex
	dir string
}

// buildProgram builds the command line once and returns where it is.
func buildProgram(ctx context.Context) (string, error) {
	if path := os.Getenv("POSTRIDER_TEST_BINARY"); path != "" {
		return path, nil
	}
	program.Lock()
	defer program.Unlock()
	if program.dir == "" {
		dir, err := os.MkdirTemp("", "postrider-bench")
		if err != nil {
			return "", err
		}
		program.dir = dir
		build := exec.CommandContext(ctx, "go", "build", "-o", dir, "github.com/postrider/postrider/relay/cmd/postrider")
		if out, err := build.CombinedOutput(); err != nil {
			return "", fmt.Errorf("build: %w\n%s", err, out)
		}
	}
	return filepath.Join(program.dir, "postrider"), nil
}

// removeProgram removes what buildProgram made.
func removeProgram() {
	program.Lock()
	defer program.Unlock()
	if program.dir != "" {
		_ = os.RemoveAll(program.dir)
		program.dir = ""
	}
}

// child is the product as users run it: its own process.
type child struct {
	name   string // relay.name
	cmd    *exec.Cmd
	exited chan error
	stdout *strings.Builder // complete once the process has exited
}

// startChild starts a relay on the bed, with the delivery of the settings and further variables of the environment.
func startChild(ctx context.Context, b *bed, s settings, name string, env []string, args ...string) (*child, error) {
	return startCommand(ctx, b, s, name, env, append([]string{"run"}, args...))
}

func startCommand(ctx context.Context, b *bed, s settings, name string, env, args []string) (*child, error) {
	bin, err := buildProgram(ctx)
	if err != nil {
		return nil, err
	}
	return startBinary(ctx, bin, b, s, name, env, args)
}

func startBinary(ctx context.Context, bin string, b *bed, s settings, name string, env, args []string) (*child, error) {
	c := productConfig(b, s)
	cmd := exec.CommandContext(ctx, bin, args...)
	cmd.Env = append(os.Environ(), "POSTRIDER_DATABASE_URL="+b.url, "POSTRIDER_KAFKA_BOOTSTRAP_SERVERS="+s.kafka,
		"POSTRIDER_HTTP_LISTEN=127.0.0.1:0", "POSTRIDER_LOG_LEVEL=warn", "POSTRIDER_RELAY_NAME="+name,
		"POSTRIDER_OUTBOX_NAME="+c.Outbox.Name, "POSTRIDER_RELAY_CLAIM="+string(c.Relay.Claim), "POSTRIDER_RELAY_DELIVERY="+c.Relay.Delivery)
	cmd.Env = append(cmd.Env, env...)
	stdout := &strings.Builder{}
	cmd.Stdout, cmd.Stderr = stdout, os.Stderr
	if err := cmd.Start(); err != nil {
		return nil, err
	}
	ch := &child{name: name, cmd: cmd, exited: make(chan error, 1), stdout: stdout}
	go func() { ch.exited <- cmd.Wait() }()
	return ch, nil
}

// stop ends a relay as a deploy does, and waits for it.
func (c *child) stop() {
	_ = c.cmd.Process.Signal(os.Interrupt)
	if err := c.wait(); err != nil {
		fmt.Fprintln(os.Stderr, "bench: the relay ended with", err)
	}
}

// kill ends a relay as a crash does, and waits for it.
func (c *child) kill() {
	_ = c.cmd.Process.Kill()
	_ = c.wait()
}

// wait may be called again.
func (c *child) wait() error {
	err := <-c.exited
	c.exited <- err
	return err
}

// procFile is a file of a process in /proc; empty when there is none.
func procFile(pid int, file string) string {
	data, _ := os.ReadFile(fmt.Sprintf("/proc/%d/%s", pid, file))
	return string(data)
}

func (c *child) proc(file string) string { return procFile(c.cmd.Process.Pid, file) }

// peak is the largest resident memory so far, in MiB.
func (c *child) peak() float64 { return peakIn(c.proc("status")) }

// peakIn reads a process's status.
func peakIn(status string) float64 {
	for line := range strings.Lines(status) {
		if f := strings.Fields(line); len(f) > 1 && f[0] == "VmHWM:" {
			kib, _ := strconv.ParseFloat(f[1], 64)
			return kib / 1024
		}
	}
	return 0
}

// cpu is user and system time so far; /proc counts in hundredths of a second.
func (c *child) cpu() time.Duration { return cpuOf(c.cmd.Process.Pid) }

func cpuOf(pid int) time.Duration { return ticks(pid, 2) }

// familyCPU includes the running and finished children, which do PostgreSQL's work.
func familyCPU(pid int) time.Duration {
	total := ticks(pid, 4)
	for child := range strings.FieldsSeq(procFile(pid, fmt.Sprintf("task/%d/children", pid))) {
		if id, err := strconv.Atoi(child); err == nil {
			total += threadCPU(id)
		}
	}
	return total
}

// threadCPU is cpuOf for a process with one thread. It counts nanoseconds, since a quiet session uses only a few ticks.
func threadCPU(pid int) (d time.Duration) {
	if _, err := fmt.Sscan(procFile(pid, "schedstat"), &d); err != nil {
		return cpuOf(pid)
	}
	return d
}

// ticks sums the first n of utime, stime, cutime and cstime.
func ticks(pid, n int) (total time.Duration) {
	const utime = 11 // its position after the command's name
	_, rest, _ := strings.Cut(procFile(pid, "stat"), ") ")
	if f := strings.Fields(rest); len(f) >= utime+n {
		for _, field := range f[utime : utime+n] {
			count, _ := strconv.Atoi(field)
			total += time.Duration(count) * 10 * time.Millisecond
		}
	}
	return total
}
