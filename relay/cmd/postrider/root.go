package main

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"regexp"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/postrider/postrider/internal/base/diagnosis"
	"github.com/postrider/postrider/relay/internal/kafka/settings"
	"github.com/postrider/postrider/relay/internal/text/advice"
	"github.com/postrider/postrider/relay/internal/text/duration"
)

// cli is what every verb shares: the streams, the environment and the flags of the root command.
type cli struct {
	in          io.Reader
	out, errOut io.Writer
	environ     []string

	format  string        // -o; checked by checkUsage
	timeout time.Duration // --timeout; 0: no limit
	config  configFlags
	outbox  selection
	subject advice.Invocation // the event or group of the command

	logins        settings.Logins // shared by the outboxes of a list
	commandConfig string          // for Kafka's tools, once the configuration is loaded

	stop    context.CancelFunc   // releases the timer of --timeout
	limited chan context.Context // passes the context with that limit to execute
	stopper stopper
}

// newRoot builds the command tree. A verb is one function func(*cli) *cobra.Command in a file of its
// own, listed here.
func newRoot(c *cli) *cobra.Command {
	root := &cobra.Command{
		Use:   "postrider",
		Short: "Publish committed outbox events to Kafka",
		Long: "Postrider publishes the events that your services commit to an outbox table to Kafka,\n" +
			"then marks them as sent.\nThe manual is docs/README.md, in the release archive and the repository.\n\n" +
			exitCodeHelp(),
		Example:           "  postrider config init postrider.yaml\n  postrider schema apply -c postrider.yaml\n  postrider run -c postrider.yaml",
		SilenceErrors:     true,
		SilenceUsage:      true,
		CompletionOptions: cobra.CompletionOptions{DisableDefaultCmd: true},
		PersistentPreRunE: func(cmd *cobra.Command, args []string) error {
			c.noteSubject(cmd, args)
			err := cmp.Or(c.checkUsage(cmd), c.startTimer(cmd))
			c.outbox.ctx, c.outbox.effect = cmd.Context(), effectOf(cmd)
			return err
		},
	}
	root.SetIn(c.in)
	root.SetOut(c.out)
	root.SetErr(c.errOut)
	root.SetFlagErrorFunc(func(cmd *cobra.Command, err error) error { return flagError(cmd, err) })
	flags := root.PersistentFlags()
	flags.SortFlags = false
	c.config.register(flags)
	flags.StringVar(&c.outbox.name, "outbox", "", "with an outboxes list: the outbox.name to work on")
	flags.StringVarP(&c.format, "output", "o", "", "output format: table or json; some commands have others")
	flags.Var(duration.NewValue(&c.timeout, 0), "timeout", "time limit for the command (default none)")

	for _, task := range []struct {
		title    string
		commands []*cobra.Command
	}{
		{"Set up:", []*cobra.Command{devCommand(c), demoCommand(c), configCommand(c), schemaCommand(c), planCommand(c), catalogCommand(c), keysCommand(c), compareCommand(c), connectConfigCommand(c)}},
		{"Run and inspect:", []*cobra.Command{runCommand(c), statusCommand(c), doctorCommand(c), c.spanning(traceCommand(c)), c.spanning(verifyCommand(c))}},
		{"Repair:", []*cobra.Command{eventsCommand(c), c.forConsumers(deadLettersCommand(c)), c.forConsumers(inboxCommand(c))}},
		{"Maintain:", []*cobra.Command{c.spanning(pruneCommand(c)), archiveCommand(c), partitionsCommand(c), modeCommand(c), lanesCommand(c), topicsCommand(c), sourceCommand(c)}},
	} {
		root.AddGroup(&cobra.Group{ID: task.title, Title: task.title})
		for _, cmd := range task.commands {
			cmd.GroupID = task.title
		}
		root.AddCommand(task.commands...)
	}
	for _, parent := range []string{"events", "partitions"} {
		cmd, _, _ := root.Find([]string{parent})
		for _, sub := range cmd.Commands() {
			c.spanning(sub)
		}
	}
	root.AddCommand(versionCommand(c), completionCommand(c))
	group(root)
	addVersionFlag(c, root)
	root.InitDefaultHelpCmd()
	for _, cmd := range root.Commands() {
		if cmd.Name() == "help" {
			cmd.Example, cmd.Args = "  postrider help config init", knownTopic
		}
	}
	return root
}

// knownTopic refuses a help topic that is not a command, for which cobra would print the general help.
func knownTopic(help *cobra.Command, args []string) error {
	cmd, rest, _ := help.Root().Find(args) // Every group accepts any argument, so Find cannot fail.
	if len(rest) == 0 || !cmd.HasSubCommands() {
		return nil
	}
	err := unknownCommand(cmd, rest[0])
	err.Fix = err.Fix.Say("\nfor other topics, see the manual: docs/README.md")
	return err
}

func unknownCommand(parent *cobra.Command, name string) *diagnosis.Diagnosis {
	err := diagnosis.Usage.New(commandName(parent), "unknown command").Say("see " + parent.CommandPath() + " --help")
	if plainWord.MatchString(name) { // Anything else may be a URL with its password.
		err.Thing = name
	}
	if near := parent.SuggestionsFor(name); len(near) > 0 {
		err.Fix = diagnosis.Say("did you mean ").Run(parent.CommandPath() + " " + strings.Join(near, " or ")).Say("?")
	}
	return err
}

var plainWord = regexp.MustCompile(`^[a-zA-Z-]{1,32}$`)

// group makes cmd a command that only holds others: alone it shows its help, an unknown name is an
// error that suggests the nearest. It applies to the groups below cmd too.
func group(cmd *cobra.Command) {
	if !cmd.HasSubCommands() {
		return
	}
	cmd.SuggestionsMinimumDistance = 3
	cmd.Args = cobra.ArbitraryArgs
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		if len(args) == 0 {
			return cmd.Help()
		}
		return unknownCommand(cmd, args[0])
	}
	for _, sub := range cmd.Commands() {
		group(sub)
	}
}

// emptyFlag refuses a flag without a value, which is what a script makes of a variable that is not set. Taken for no flag,
// --key "" would mean every key, and --database-url "" another database.
func emptyFlag(cmd *cobra.Command) (err error) {
	cmd.Flags().Visit(func(f *pflag.Flag) {
		values, several := f.Value.(pflag.SliceValue)
		if f.Value.String() == "" || several && len(values.GetSlice()) == 0 {
			err = diagnosis.Usage.New("--"+f.Name, "is empty").Say("pass a value")
		}
	})
	return err
}

// startTimer puts the limit of --timeout on the command's context.
func (c *cli) startTimer(cmd *cobra.Command) error {
	if c.timeout < 0 {
		return diagnosis.Usage.New("--timeout", "cannot be negative").Say("use a duration such as 30s")
	}
	if c.timeout == 0 {
		return nil
	}
	ctx, stop := context.WithTimeoutCause(cmd.Context(), c.timeout, &timeoutError{limit: c.timeout})
	c.stop = stop
	cmd.SetContext(ctx)
	if c.limited != nil {
		c.limited <- ctx
	}
	return nil
}

func (c *cli) stopTimer() {
	if c.stop != nil {
		c.stop()
	}
}

// talk prints a line for people on stderr.
func (c *cli) talk(format string, args ...any) {
	fmt.Fprintln(c.errOut, c.outbox.heading+fmt.Sprintf(format, args...))
}
