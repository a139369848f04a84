package main

import (
	"errors"
	"os"

	"github.com/spf13/cobra"

	"github.com/postrider/postrider/relay"
	"github.com/postrider/postrider/relay/internal/setup/debezium"
)

func connectConfigCommand(c *cli) *cobra.Command {
	return &cobra.Command{
		Use:   "connect-config",
		Short: "Print a Debezium connector for the outbox table",
		Long: "Prints JSON for Kafka Connect's POST /connectors, without the database password, and lists on\n" +
			"stderr how the connector differs from the relay. Connects to nothing.",
		Example: "  postrider connect-config -c postrider.yaml > postrider-connector.json",
		Args:    args(cobra.NoArgs),
		RunE: func(*cobra.Command, []string) error {
			if _, err := c.outputFormat("json"); err != nil {
				return err
			}
			cfg, err := c.loadConfig()
			if err != nil {
				return err
			}
			connector, notes, err := debezium.Export(cfg)
			if err != nil {
				return &usageError{thing: "connect-config", reason: err.Error()}
			}
			for _, note := range notes {
				c.talk("postrider: %s", note)
			}
			return printJSON(c.out, connector)
		},
	}
}

// fromDebezium translates a connector file, and reports what it cannot translate.
func (c *cli) fromDebezium(name string) (string, error) {
	fail := func(err error) (string, error) {
		e := &relay.SetupError{Kind: relay.SetupUsage, Thing: "connector file " + name, Reason: err.Error(),
			Fix: "pass an outbox connector's .properties file, or the JSON from Connect's GET /connectors/NAME"}
		switch {
		case errors.Is(err, os.ErrNotExist):
			e.Kind, e.Reason = relay.SetupNotFound, "does not exist"
		case errors.Is(err, os.ErrPermission):
			e.Kind, e.Reason, e.Fix = relay.SetupPermission, "permission denied", "grant this user read access"
		}
		return "", e
	}
	in := c.in
	if name != "-" {
		f, err := os.Open(name)
		if err != nil {
			return fail(err)
		}
		defer func() { _ = f.Close() }()
		in = f
	}
	settings, err := debezium.Read(in)
	if err != nil {
		return fail(err)
	}
	text, notes, err := debezium.Import(settings, c.config.bootstrapServers)
	if err != nil {
		return fail(err)
	}
	for _, note := range notes {
		c.talk("postrider: %s", note)
	}
	return text, nil
}
