// Dualwrite shows why Kafka's acks cannot replace an outbox. It places the same orders with six strategies, injects
// the same faults into each, and counts lost, phantom and duplicated events. Start reading at strategies.go.
package main

import (
	"context"
	"crypto/rand"
	"errors"
	"flag"
	"fmt"
	"io"
	"log"
	"os"
	"os/signal"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
)

const (
	exitFailure     = 1
	exitUsage       = 2
	exitInterrupted = 130
)

func main() {
	if role := os.Getenv(roleVariable); role != "" {
		os.Exit(runChild(role))
	}
	signal.Ignore(syscall.SIGPIPE) // a closed pipe must not skip the cleanup
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM, syscall.SIGHUP)
	code := run(ctx, os.Args[1:], os.Stdout, os.Stderr)
	stop()
	os.Exit(code)
}

// run returns the exit code, which is 0 whatever the counts are. stderr is written concurrently.
func run(ctx context.Context, args []string, stdout, stderr io.Writer) int {
	o, err := parseOptions(args, stdout)
	if errors.Is(err, flag.ErrHelp) {
		return 0
	}
	if err != nil {
		fmt.Fprintln(stderr, "dualwrite:", err)
		return exitUsage
	}
	results, err := runTrials(ctx, o, stderr)
	if ctx.Err() != nil {
		fmt.Fprintln(stderr, "dualwrite: interrupted")
		return exitInterrupted
	}
	if err == nil {
		err = report{results}.write(stdout, o.format)
	}
	if err != nil {
		fmt.Fprintln(stderr, "dualwrite:", err)
		return exitFailure
	}
	return 0
}

// runTrials runs the strategies concurrently, since they mostly wait for faults to end. The first error stops all.
func runTrials(ctx context.Context, o options, stderr io.Writer) ([]result, error) {
	if len(o.brokers) == 0 {
		kafka, err := kfake.NewCluster(kfake.NumBrokers(1))
		if err != nil {
			return nil, err
		}
		defer kafka.Close()
		o.brokers = kafka.ListenAddrs()
	}
	admin, err := connectKafka(ctx, o.brokers)
	if err != nil {
		return nil, err
	}
	defer admin.Close()

	prefix := "dualwrite_" + strings.ToLower(rand.Text()[:12])
	fmt.Fprintf(stderr, "placing %d orders per strategy with seed %d; tables and topics are named %s_*\n",
		o.orders, o.seed, prefix)
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	results := make([]result, len(o.strategies))
	var trials sync.WaitGroup
	for i, s := range o.strategies {
		trials.Go(func() {
			t := &trial{strategy: s, stderr: stderr, log: progressLog(stderr, s.name)}
			var err error
			if results[i], err = t.run(ctx, o, admin, prefix+"_"+strings.ReplaceAll(s.name, "-", "_")); err != nil {
				cancel(fmt.Errorf("%s: %w", s.name, err))
			}
		})
	}
	trials.Wait()
	return results, context.Cause(ctx)
}

func connectKafka(ctx context.Context, brokers []string) (*kadm.Client, error) {
	client, err := kgo.NewClient(kgo.SeedBrokers(brokers...), kgo.MetadataMinAge(100*time.Millisecond))
	if err != nil {
		return nil, fmt.Errorf("connect to Kafka: %w", err)
	}
	ctx, cancel := context.WithTimeout(ctx, 10*time.Second)
	defer cancel()
	if err := client.Ping(ctx); err != nil {
		client.Close()
		return nil, fmt.Errorf("connect to Kafka: %w\ngive -kafka a running broker without TLS or SASL, or omit it", err)
	}
	return kadm.NewClient(client), nil
}

func progressLog(w io.Writer, strategy string) *log.Logger {
	return log.New(w, fmt.Sprintf("%-18s ", strategy), 0)
}
