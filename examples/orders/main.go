// Command orders is the worked example: an order service, and inventory, points, risk, fulfilment and search behind it.
// With nothing set, `orders all` runs everything in one process, with SQLite and a Kafka of its own.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"log/slog"
	"os"
	"os/signal"
	"strconv"
	"syscall"

	"github.com/postrider/postrider/examples/orders/app"
)

const usage = `usage: orders all | serve | consume NAME | load

  all            run the order service, the downstream services and the relay until interrupted
  serve          run only the order service
  consume NAME   run one downstream service: inventory, points, risk, fulfilment, search
  load           place orders at a fixed rate and report end-to-end latency (see load -help)

Environment:
  ORDERS_DATABASE_URL   postgres://…, mysql://…, mariadb://…, sqlite:DIRECTORY (default: SQLite in a new directory)
  ORDERS_KAFKA          bootstrap servers; requires ORDERS_DATABASE_URL (default: embedded Kafka, SQLite only)
  ORDERS_KAFKA_LISTEN   address of the embedded Kafka (default: a free port)
  ORDERS_LISTEN         HTTP address (default: 127.0.0.1:8090)
  ORDERS_METRICS_LISTEN metrics and readiness address of "consume" (default: off; "all" uses ORDERS_LISTEN)
  ORDERS_KEY_FILE       encryption keys from "postrider keys create" (default: a public demo key)
  ORDERS_STAGE          configuration stage, 1 to 3 (see stage/)
  ORDERS_RELAY          set to off to run "all" without a relay and use postrider run instead
  ORDERS_RELAY_LISTEN   metrics and health address of the relay (default: a free port)
  ORDERS_TOPIC, ORDERS_GROUP_PREFIX, ORDERS_OUTBOX   override these names to run several examples on one cluster
`

func main() {
	ctx, stop := context.WithCancel(context.Background())
	signals := make(chan os.Signal, 1)
	signal.Notify(signals, os.Interrupt, syscall.SIGTERM)
	go func() {
		<-signals // the first drains, a second one cuts
		signal.Reset(os.Interrupt, syscall.SIGTERM)
		stop()
	}()
	os.Exit(run(ctx, os.Args[1:], os.Getenv, os.Stdout, os.Stderr))
}

var (
	errUsage = errors.New("usage")
	errFlags = errors.New("invalid flags")
)

// run executes one command line and returns the exit code: 0, 1 for a failure, 2 for usage.
func run(ctx context.Context, args []string, getenv func(string) string, out, errOut io.Writer) int {
	err := dispatch(ctx, args, getenv, out, errOut)
	switch {
	case err == nil, errors.Is(err, flag.ErrHelp):
		return 0
	case errors.Is(err, errFlags): // it has been said
		return 2
	case errors.Is(err, errUsage):
		fmt.Fprint(errOut, usage)
		return 2
	}
	fmt.Fprintf(errOut, "orders: %s\n", err)
	return 1
}

func dispatch(ctx context.Context, args []string, getenv func(string) string, out, errOut io.Writer) error {
	o, err := options(getenv, errOut)
	if err != nil {
		return err
	}
	switch {
	case len(args) == 1 && args[0] == "all":
		return app.All(ctx, o)
	case len(args) == 1 && args[0] == "serve":
		return app.Serve(ctx, o)
	case len(args) == 2 && args[0] == "consume":
		return app.Consume(ctx, o, args[1])
	case len(args) > 0 && args[0] == "load":
		return runLoad(ctx, o, args[1:], out, errOut)
	case len(args) == 1 && (args[0] == "help" || args[0] == "-h" || args[0] == "--help" || args[0] == "-help"):
		fmt.Fprint(out, usage)
		return nil
	}
	return errUsage
}

// crash ends the process as nothing else can: no deferred call runs.
func crash() {
	if self, err := os.FindProcess(os.Getpid()); err == nil {
		_ = self.Kill()
	}
}

func options(getenv func(string) string, errOut io.Writer) (app.Options, error) {
	o := app.Options{
		DatabaseURL: getenv("ORDERS_DATABASE_URL"), Kafka: getenv("ORDERS_KAFKA"), KafkaListen: getenv("ORDERS_KAFKA_LISTEN"),
		Listen:      getenv("ORDERS_LISTEN"),
		RelayListen: getenv("ORDERS_RELAY_LISTEN"), MetricsListen: getenv("ORDERS_METRICS_LISTEN"), Topic: getenv("ORDERS_TOPIC"), GroupPrefix: getenv("ORDERS_GROUP_PREFIX"),
		Outbox: getenv("ORDERS_OUTBOX"), NoRelay: getenv("ORDERS_RELAY") == "off", KeyFile: getenv("ORDERS_KEY_FILE"),
		Crash:  crash,
		Logger: slog.New(slog.NewTextHandler(errOut, nil)),
	}
	if text := getenv("ORDERS_STAGE"); text != "" {
		number, err := strconv.Atoi(text)
		if err != nil {
			return o, fmt.Errorf("ORDERS_STAGE is %q, want 1, 2 or 3", text)
		}
		o.Stage = number
	}
	return o, nil
}
