// Command postrider brings committed outbox events to Kafka and shows what it does. This package
// owns the command line: one file a verb, flags, output, exit codes. It knows nothing of how the
// relay works.
package main

import (
	"context"
	"io"
	"os"
	"os/signal"
	"syscall"
	_ "time/tzdata" // outbox.time_zone works on images without a zone database.
)

func main() {
	ctx, stop := context.WithCancelCause(context.Background())
	signals, ends := make(chan os.Signal, 1), endSignals()
	signal.Notify(signals, ends...)
	go func() {
		// The first signal asks for an orderly end. From then on signals act as usual, so that a second one cuts:
		// also when it comes as soon as anybody can see the first one's effect.
		<-signals
		signal.Reset(ends...)
		stop(errSignal)
	}()
	code := run(ctx, os.Args[1:], os.Stdin, os.Stdout, os.Stderr)
	stop(nil)
	os.Exit(code)
}

// endSignals are those that ask for an end. SIGHUP is what a terminal sends when it is closed, unless nohup has it ignored.
func endSignals() []os.Signal {
	ends := []os.Signal{os.Interrupt, syscall.SIGTERM}
	if !signal.Ignored(syscall.SIGHUP) {
		ends = append(ends, syscall.SIGHUP)
	}
	return ends
}

// run executes one command line and returns the exit code. It is main without the process: ctx ends
// with the first signal.
func run(ctx context.Context, args []string, in io.Reader, out, errOut io.Writer) int {
	c := &cli{in: in, out: out, errOut: errOut, environ: os.Environ()}
	root := newRoot(c)
	root.SetArgs(args)
	return c.execute(ctx, root)
}
