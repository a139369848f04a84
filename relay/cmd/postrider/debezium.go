package main

import (
	"errors"
	"io"
	"os"

	"github.com/spf13/cobra"

	"github.com/postrider/postrider/internal/base/diagnosis"
	"github.com/postrider/postrider/relay/internal/adopt/debezium"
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
			cfg, err := c.loadConfig()
			if err != nil {
				return err
			}
			connector, notes, err := debezium.Export(&cfg.Config)
			if err != nil {
				return diagnosis.Usage.New("connect-config", err.Error())
			}
			for _, note := range notes {
				c.talk("postrider: %s", note)
			}
			return printJSON(c.out, connector)
		},
	}
}

// connectorFlags select what config init translates.
type connectorFlags struct{ file, worker, name, table string }

func (f *connectorFlags) add(cmd *cobra.Command) {
	fl := cmd.Flags()
	fl.StringVar(&f.file, "from-debezium", "", "translate a Debezium outbox connector (JSON, .properties or Strimzi YAML; - is stdin)")
	fl.StringVar(&f.worker, "connect-worker", "", "the Connect worker's configuration, for the converters that the connector inherits")
	fl.StringVar(&f.name, "connector-name", "", "the connector to translate, if the file has several")
	fl.StringVar(&f.table, "connector-table", "", "the table to relay, if the connector captures several")
}

// fromDebezium translates a connector file, and reports what it cannot translate.
func (c *cli) fromDebezium(f connectorFlags) (text string, err error) {
	o := debezium.Options{Brokers: c.config.bootstrapServers, Table: f.table, Environ: c.environ}
	if f.worker != "" {
		err = c.readConnectFile("worker file", f.worker, "pass the worker's .properties file or its KafkaConnect resource", func(r io.Reader) (err error) {
			o.Worker, err = debezium.ReadWorker(r)
			return err
		})
		if err != nil {
			return "", err
		}
	}
	var notes []string
	const fix = "pass an outbox connector's .properties file, its KafkaConnector resource, or the JSON from Connect's GET /connectors/NAME"
	err = c.readConnectFile("connector file", f.file, fix, func(r io.Reader) error {
		settings, worker, err := debezium.Read(r, f.name)
		if o.Worker == nil {
			o.Worker = worker
		}
		if err == nil {
			text, notes, err = debezium.Import(settings, o)
		}
		return err
	})
	for _, note := range notes {
		c.talk("postrider: %s", note)
	}
	return text, err
}

func (c *cli) readConnectFile(kind, name, fix string, read func(io.Reader) error) (err error) {
	if name == "-" {
		err = read(c.in)
	} else if f, failure := os.Open(name); failure != nil {
		err = failure
	} else {
		err = errors.Join(read(f), f.Close())
	}
	if err == nil {
		return nil
	}
	e := diagnosis.Usage.New(kind+" "+name, err.Error()).Say(fix)
	switch {
	case errors.Is(err, os.ErrNotExist):
		e.Kind, e.Reason = diagnosis.NotFound, "does not exist"
	case errors.Is(err, os.ErrPermission):
		e.Kind, e.Reason, e.Fix = diagnosis.Permission, "permission denied", diagnosis.Say("grant this user read access")
	}
	return e
}
