package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"regexp"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/postrider/postrider/internal/base/diagnosis"
	"github.com/postrider/postrider/relay/internal/config"
	"github.com/postrider/postrider/relay/internal/source/db"
	"github.com/postrider/postrider/relay/internal/text/advice"
	"github.com/postrider/postrider/relay/internal/text/spelling"
)

// The exit codes.
const (
	exitDone        = 0
	exitFailed      = 1
	exitUsage       = int(diagnosis.Usage)
	exitFindings    = 3
	exitNotFound    = int(diagnosis.NotFound)
	exitConflict    = int(diagnosis.Conflict)
	exitUnreachable = int(diagnosis.Unreachable)
	exitPermission  = int(diagnosis.Permission)
)

// exitMeanings is the source of both the help text and the reference page.
var exitMeanings = [...]string{
	exitDone:        "success",
	exitFailed:      "other failure, including --timeout",
	exitUsage:       "invalid usage or configuration",
	exitFindings:    "a check found problems",
	exitNotFound:    "not found",
	exitConflict:    "conflict with the current state",
	exitUnreachable: "database or Kafka unreachable",
	exitPermission:  "permission denied",
}

func exitCodeHelp() string {
	help := "Exit codes:"
	for code, meaning := range exitMeanings {
		help += fmt.Sprintf("\n  %d  %s", code, meaning)
	}
	return help
}

// codeError is an error with an exit code of its own.
type codeError struct {
	code int
	err  error // nil: the command has said everything already
}

func (e *codeError) Error() string {
	if e.err == nil {
		return fmt.Sprintf("exit code %d", e.code)
	}
	return e.err.Error()
}

func (e *codeError) Unwrap() error { return e.err }

// withCode gives err an exit code; a nil err ends with the code silently.
func withCode(code int, err error) error { return &codeError{code: code, err: err} }

// timeoutError is the cause of a context that --timeout ended.
type timeoutError struct{ limit time.Duration }

func (e *timeoutError) Error() string {
	return fmt.Sprintf("--timeout: timed out after %s", e.limit)
}

// report prints each problem in err on one line, with its remedies indented below, and returns the exit code.
func report(w io.Writer, err error, in advice.Invocation) int {
	if err == nil {
		return exitDone
	}
	code := exitCode(err)
	var coded *codeError
	if errors.As(err, &coded) && coded.err == nil {
		return code
	}
	message := strings.NewReplacer(remedyLayouts(err, in)...).Replace(err.Error())
	for line := range strings.SplitSeq(strings.TrimRight(message, "\n"), "\n") {
		if !strings.HasPrefix(line, remedyIndent) {
			line = "postrider: " + line
		}
		fmt.Fprintln(w, printable(line)) // event ids are user data
	}
	if note := in.Explain(message); note != "" {
		fmt.Fprintln(w, remedyIndent+note)
	}
	return code
}

const remedyIndent = "  "

// remedyLayouts returns a pair for each error in err's tree that has remedies: its message, and the same with one
// remedy per line. Replacing text keeps the context that wrapping errors have added.
func remedyLayouts(err error, in advice.Invocation) (pairs []string) {
	var cause string
	var remedies diagnosis.Text
	wrapped := diagnosis.Wrapped(err)
	switch e := err.(type) { //nolint:errorlint // visits every error of the tree itself
	case *diagnosis.Diagnosis:
		if diagnosis.As(e) == e {
			cause, remedies = e.Cause(), e.Fix
		}
	case *timeoutError:
		cause, remedies = e.Error(), diagnosis.Say("raise --timeout\ncheck that the database and Kafka are responding")
	case config.Problem:
		cause, remedies = e.Cause(), e.Fix
	case *outboxError:
		in.Outbox, wrapped = e.outbox, []error{e.err}
	case config.Problems:
		for _, p := range e {
			wrapped = append(wrapped, p)
		}
	}
	if remedies != nil {
		pairs = []string{err.Error(), cause + indented(in.Complete(remedies))}
	}
	for _, inner := range wrapped {
		pairs = append(pairs, remedyLayouts(inner, in)...)
	}
	return pairs
}

// indented puts each remedy on a new line.
func indented(remedies diagnosis.Text) (lines string) {
	for _, line := range advice.Lines(remedies) {
		lines += "\n" + remedyIndent + line.String()
	}
	return lines
}

// exitCode finds the code of the innermost error that states one.
func exitCode(err error) int {
	var coded *codeError
	var problems config.Problems
	setup := diagnosis.As(err)
	switch {
	case errors.As(err, &coded):
		return coded.code
	case errors.As(err, &problems):
		return exitUsage
	case setup != nil && setup.Kind > 0:
		return int(setup.Kind)
	case db.Denied(err):
		return exitPermission
	default:
		return exitFailed
	}
}

// errSignal is the cause of a context that a signal ended.
var errSignal = errors.New("stopped by a signal")

// because says what ended a command early, unless err tells that already: --timeout in the place of the bare end of a
// context, a signal before what came of it.
func because(ctx context.Context, err error) error {
	cause := context.Cause(ctx)
	if err == nil || cause == nil || errors.Is(err, cause) || diagnosis.As(err) != nil {
		return err
	}
	var limit *timeoutError
	if errors.As(cause, &limit) {
		return limit
	}
	return fmt.Errorf("%w: %w", cause, err)
}

var flagName = regexp.MustCompile(`--?[a-zA-Z][a-zA-Z-]*`)

// flagError turns pflag's errors into usage errors, names the nearest flag, and never repeats a
// value: --database-url holds a secret.
func flagError(cmd *cobra.Command, err error) error {
	next := "see " + cmd.CommandPath() + " --help"
	var missing *pflag.NotExistError
	var invalid *pflag.InvalidValueError
	var needs *pflag.ValueRequiredError
	switch {
	case errors.As(err, &missing):
		name := missing.GetSpecifiedName()
		if near := nearestFlag(cmd, name); near != "" {
			next = "did you mean --" + near + "?"
		}
		return diagnosis.Usage.New(dashed(name), "unknown flag").Say(next)
	case errors.As(err, &invalid):
		return diagnosis.Usage.New("--"+invalid.GetFlag().Name, "not a "+kindOf(invalid.GetFlag())).Say(next)
	case errors.As(err, &needs):
		return diagnosis.Usage.New("--"+needs.GetFlag().Name, "needs a value").Say(next)
	default:
		thing := flagName.FindString(err.Error())
		if thing == "" {
			thing = "flags"
		}
		return diagnosis.Usage.New(thing, "invalid flag syntax").Say(next)
	}
}

// kindOf says for people what a flag takes.
func kindOf(f *pflag.Flag) string {
	switch kind := f.Value.Type(); kind {
	case "time":
		return "time such as 2026-03-01T12:00Z, or an age such as 24h"
	case "float64":
		return "number"
	case "bool":
		return "boolean (true or false)"
	case "int", "int64":
		return "whole number"
	case "duration":
		return "duration such as 10s, 5m or 7d"
	default:
		return kind
	}
}

// commandName omits the program's name, which every error line starts with.
func commandName(cmd *cobra.Command) string {
	if !cmd.HasParent() {
		return "first argument"
	}
	return strings.TrimPrefix(cmd.CommandPath(), "postrider ")
}

func dashed(name string) string {
	if len(name) == 1 {
		return "-" + name
	}
	return "--" + name
}

func nearestFlag(cmd *cobra.Command, name string) string {
	var names []string
	cmd.Flags().VisitAll(func(f *pflag.Flag) { names = append(names, f.Name) })
	cmd.InheritedFlags().VisitAll(func(f *pflag.Flag) { names = append(names, f.Name) })
	return spelling.Nearest(name, names)
}

// args wraps one of cobra's argument checks so that its error is a usage error. It does not repeat
// the arguments: a URL with its password may have been put there.
func args(check cobra.PositionalArgs) cobra.PositionalArgs {
	return func(cmd *cobra.Command, args []string) error {
		if check(cmd, args) == nil {
			return nil
		}
		err := diagnosis.Usage.New(commandName(cmd), "invalid arguments").Say("usage: " + cmd.UseLine())
		switch {
		case len(args) == 0:
			err.Reason = "needs an argument"
		case !strings.ContainsAny(cmd.Use, " "):
			err.Reason = "takes no arguments"
		}
		return err
	}
}
