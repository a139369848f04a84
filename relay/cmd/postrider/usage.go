package main

import (
	"cmp"

	"github.com/spf13/cobra"

	"github.com/postrider/postrider/internal/base/diagnosis"
	"github.com/postrider/postrider/relay/internal/event"
	"github.com/postrider/postrider/relay/internal/record"
)

// checkUsage checks the shared flags before any command runs, so that a usage error changes nothing.
func (c *cli) checkUsage(cmd *cobra.Command) error {
	return cmp.Or(emptyFlag(cmd), c.checkOutput(cmd), checkTargetTopic(cmd))
}

func (c *cli) checkOutput(cmd *cobra.Command) error {
	if formats := outputFormats(cmd); formats != nil {
		_, err := c.outputFormat(formats...)
		return err
	}
	// Scripts pass -o to these commands too, and must keep working.
	if c.format != "" && !cmd.HasSubCommands() && cmd.Name() != "run" { // The stderr of run is its log.
		c.talk("postrider: warning: -o has no effect on %s", commandName(cmd))
	}
	return nil
}

// outputFormats returns the values that -o may have, the default first, or nil if the command prints no result.
func outputFormats(cmd *cobra.Command) []string {
	dryRun, _ := cmd.Flags().GetBool("dry-run")
	switch name := commandName(cmd); {
	case cmd.HasSubCommands(), name == "help", name == "completion", name == "run" && !dryRun,
		name == "config init" && !cmd.Flags().Changed("from-table"):
		return nil
	case name == "config print":
		return []string{"yaml", "json", "table"}
	case name == "schema print":
		return []string{"sql", "json"}
	case name == "connect-config":
		return []string{"json"}
	}
	return []string{"table", "json"}
}

// checkTargetTopic does not leave the name to the repair, because opening an outbox for one can write to it.
func checkTargetTopic(cmd *cobra.Command) error {
	if topic, _ := cmd.Flags().GetString("to-topic"); topic != "" {
		if _, failure := new(record.Router).Route(&event.Event{Topic: topic}); failure != nil {
			return diagnosis.Usage.New("--to-topic", failure.Text).Say("correct the topic's name")
		}
	}
	return nil
}
