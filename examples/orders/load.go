package main

import (
	"context"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"io"
	"time"

	"github.com/postrider/postrider/examples/orders/app"
	"github.com/postrider/postrider/examples/orders/database"
	"github.com/postrider/postrider/examples/orders/load"
)

// runLoad is the verb load.
func runLoad(ctx context.Context, o app.Options, args []string, out, errOut io.Writer) error {
	flags := flag.NewFlagSet("load", flag.ContinueOnError)
	flags.SetOutput(errOut)
	rate := flags.Int("rate", 200, "orders per second")
	duration := flags.Duration("for", 30*time.Second, "how long to place orders")
	patience := flags.Duration("patience", 30*time.Second, "how long to wait for the effects of the last orders")
	asJSON := flags.Bool("json", false, "print the result as JSON")
	flags.Usage = func() {
		fmt.Fprint(errOut, "usage: orders load [flags]\nRun it alongside orders all, with the same ORDERS_DATABASE_URL and ORDERS_LISTEN.\n")
		flags.PrintDefaults()
	}
	if err := flags.Parse(args); errors.Is(err, flag.ErrHelp) {
		return err
	} else if err != nil {
		return errFlags
	}
	if o.DatabaseURL == "" {
		return errors.New("load needs access to the services' databases; set ORDERS_DATABASE_URL here and for orders all (for example sqlite:DIRECTORY)")
	}
	set, err := database.Open(o.DatabaseURL)
	if err != nil {
		return err
	}
	defer set.Close()
	r, err := load.Run(ctx, load.Options{Address: o.ListenAddress(), Database: set, Rate: *rate, For: *duration, Patience: *patience})
	if err != nil {
		return err
	}
	if *asJSON {
		err = json.NewEncoder(out).Encode(r)
	} else {
		fmt.Fprintf(out, `%d orders placed, %d refused, %d seen by all five services
latency to all five services, in ms           p50      p99      max
from the request (before the commit)     %8.1f %8.1f %8.1f
from the response (after the commit)     %8.1f %8.1f %8.1f
`, r.Placed, r.Refused, r.Seen, r.FromRequest.P50, r.FromRequest.P99, r.FromRequest.Max, r.FromAnswer.P50, r.FromAnswer.P99, r.FromAnswer.Max)
	}
	if err == nil && (r.Seen < r.Placed || r.Refused > 0) {
		err = fmt.Errorf("%d of %d orders did not reach every service, %d were refused", r.Placed-r.Seen, r.Placed, r.Refused)
	}
	return err
}
