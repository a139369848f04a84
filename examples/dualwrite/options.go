package main

import (
	"errors"
	"flag"
	"fmt"
	"io"
	"net"
	"slices"
	"strconv"
	"strings"
)

// maxOrders keeps a run within a minute.
const maxOrders = 2000

type options struct {
	format     string
	faults     []faultKind
	seed       uint64
	orders     int
	database   string   // empty for a temporary SQLite file
	brokers    []string // empty for the in-process broker
	strategies []strategy
}

// parseOptions returns flag.ErrHelp after writing the usage to help.
func parseOptions(args []string, help io.Writer) (o options, err error) {
	flags := flag.NewFlagSet("dualwrite", flag.ContinueOnError)
	flags.SetOutput(io.Discard)
	flags.StringVar(&o.format, "o", "table", "output `format`: table or json")
	faults := flags.String("faults", "all", "all, none, or a comma-separated `list` of kill, outage, rollback, lost-ack")
	flags.Uint64Var(&o.seed, "seed", 1, "seed of the orders and the fault schedule")
	flags.IntVar(&o.orders, "orders", 100, "orders to place with each strategy")
	database := flags.String("database", "", "PostgreSQL, MySQL, MariaDB or SQLite `URL` (default: temporary SQLite)")
	brokers := flags.String("kafka", "", "plaintext brokers, `host:port[,...]` (default: an in-process broker)")
	names := flags.String("strategy", "all", "all, or a comma-separated `list` of "+strategyNames())
	switch err := flags.Parse(args); {
	case errors.Is(err, flag.ErrHelp):
		fmt.Fprint(help, "Usage: go run ./examples/dualwrite [flags]\n\n"+
			"Places the same orders with each strategy, injects faults, and compares the database with Kafka.\n\n")
		flags.SetOutput(help)
		flags.PrintDefaults()
		return o, err
	case err != nil:
		return o, fmt.Errorf("%w\nrun with -help to list the flags and their values", err)
	case flags.NArg() > 0:
		return o, errors.New("unexpected argument\npass only flags; -help lists them")
	case o.format != "table" && o.format != "json":
		return o, fmt.Errorf("-o: unknown format %q\nuse -o table or -o json", o.format)
	}
	if o.faults, err = parseFaults(*faults); err != nil {
		return o, err
	}
	if least := max(1, len(requiredFaults(o.faults))); o.orders < least || o.orders > maxOrders {
		return o, fmt.Errorf("-orders: %d is out of range for -faults %s\nuse %d to %d", o.orders, *faults, least, maxOrders)
	}
	if o.database = *database; o.database != "" {
		if _, _, err := dataSource(o.database); err != nil {
			return o, fmt.Errorf("-database: %w", err)
		}
	}
	if o.brokers, err = parseBrokers(*brokers); err != nil {
		return o, err
	}
	o.strategies, err = parseStrategies(*names)
	return o, err
}

func parseFaults(list string) ([]faultKind, error) {
	switch list {
	case "all":
		return faultKinds, nil
	case "none":
		return nil, nil
	}
	var kinds []faultKind
	for name := range strings.SplitSeq(list, ",") {
		kind := faultKind(strings.TrimSpace(name))
		if !slices.Contains(faultKinds, kind) {
			return nil, fmt.Errorf("-faults: unknown fault %q\n"+
				"use all, none, or a comma-separated list of kill, outage, rollback, lost-ack", name)
		}
		kinds = append(kinds, kind)
	}
	return kinds, nil
}

func parseBrokers(list string) (brokers []string, _ error) {
	if list == "" {
		return nil, nil
	}
	for address := range strings.SplitSeq(list, ",") {
		address = strings.TrimSpace(address)
		host, port, _ := net.SplitHostPort(address)
		if n, err := strconv.ParseUint(port, 10, 16); err != nil || n == 0 || host == "" {
			return nil, fmt.Errorf("-kafka: %q is not host:port\nuse a list such as localhost:9092,localhost:9093", address)
		}
		brokers = append(brokers, address)
	}
	return brokers, nil
}

func parseStrategies(list string) (chosen []strategy, _ error) {
	if list == "all" {
		return strategies, nil
	}
	for name := range strings.SplitSeq(list, ",") {
		s, err := findStrategy(strings.TrimSpace(name))
		if err != nil {
			return nil, err
		}
		if !slices.ContainsFunc(chosen, func(c strategy) bool { return c.name == s.name }) {
			chosen = append(chosen, s)
		}
	}
	return chosen, nil
}

func findStrategy(name string) (strategy, error) {
	for _, s := range strategies {
		if s.name == name {
			return s, nil
		}
	}
	return strategy{}, fmt.Errorf("-strategy: unknown strategy %q\nuse all, or a comma-separated list of %s",
		name, strategyNames())
}

func strategyNames() string {
	var names []string
	for _, s := range strategies {
		names = append(names, s.name)
	}
	return strings.Join(names, ", ")
}
