// Package advice makes remedies run as they are pasted. A diagnosis.Text names a command in its shortest form, with EVENT_ID
// and --group GROUP for what it does not know, and this package completes it where the text leaves the process.
// It goes by the form of each step. Only stored.go searches a text, since what was stored has no steps.
package advice

import (
	"regexp"
	"slices"
	"strings"

	"github.com/postrider/postrider/internal/base/diagnosis"
	"github.com/postrider/postrider/internal/base/shellquote"
)

// Flag is a command-line flag. Value is quoted for a shell, and holds no secret.
type Flag struct{ Name, Value string }

// Invocation is what is known of the command line and of the subject of a message. The zero value adds nothing.
type Invocation struct {
	Config  []Flag // selected the configuration
	Outbox  string // of a list; only for the commands that work on one outbox, unless Config has --outbox
	Group   []Flag // replaces --group GROUP
	EventID string // replaces EVENT_ID

	// Ignored has the flags of Config that each outbox of a list overrides, by its quoted name. Its commands would refuse them.
	Ignored map[string][]Flag

	Hidden        []string // the placeholders in Config that stand for secrets
	CommandConfig string   // for Kafka's tools, quoted for a shell; empty if the connection needs none

	NoErrors bool // The table stores no errors, so commands would refuse --error.
	Embedded bool // Config comes from a service's code, so no operator has seen it on a command line.
}

const (
	word  = `(?:[^\s;,()'"\\]|,[^\s;,()'"]|'[^']*'|\\')+`
	value = `(?:[^-\s;,()'"\\]|'[^']*')(?:` + word + `)?` // a word that is no flag

	oneOutboxVerbs = "archive|compare|events|lanes|mode|partitions|prune|schema apply|source|topics|trace|verify"
	otherVerbs     = "catalog|config print|config validate|connect-config|deadletters|doctor|inbox|plan|run|schema|status"
)

var (
	// ownCommand matches a command that reads the configuration, up to its first operand.
	ownCommand = regexp.MustCompile(`^postrider(?P<outbox> --outbox ` + word + `)?` +
		`(?P<rest> (?:(?P<one>` + oneOutboxVerbs + `)|` + otherVerbs + `)\b(?: [a-z]+)?(?: EVENT_ID| -[-a-z]+(?: ` + value + `)?)*)`)
	argument = regexp.MustCompile(word)
	// A command with one of these flags names its own configuration, or needs none.
	selectsItself = []string{"-c", "--database-url", "--help"}
)

// Complete adds what is known to each command in a remedy. A text may be completed with Outbox or EventID first, and
// with Config later.
func (in Invocation) Complete(text diagnosis.Text) diagnosis.Text {
	return text.Map(diagnosis.Command, func(command string) string {
		return ownCommand.ReplaceAllStringFunc(in.completeKafka(command), in.completeOwn)
	})
}

func (in Invocation) completeOwn(command string) string {
	m := ownCommand.FindStringSubmatch(command)
	part := func(name string) string { return m[ownCommand.SubexpIndex(name)] }
	words := argument.FindAllString(part("rest"), -1)
	if slices.ContainsFunc(words, func(w string) bool { return slices.Contains(selectsItself, w) }) {
		return command
	}
	chosen := part("outbox") != "" || slices.Contains(words, "--outbox") || slices.Contains(words, "--all-outboxes")
	line := "postrider"
	ignored := in.Ignored[in.outboxOf(argument.FindAllString(command, -1), part("one") != "")]
	for _, f := range in.Config {
		if slices.Contains(ignored, f) || f.Name == "--outbox" && chosen || f.Name == "--set" && overridden(f, words) {
			continue
		}
		line, chosen = line+" "+f.Name+" "+f.Value, chosen || f.Name == "--outbox"
	}
	if !chosen && in.Outbox != "" && part("one") != "" {
		line += " --outbox " + shellquote.Word(in.Outbox)
	}
	return line + part("outbox") + " " + strings.Join(in.fill(words), " ")
}

// outboxOf returns the quoted name of the outbox that a completed command chooses, or "".
func (in Invocation) outboxOf(words []string, needsOne bool) string {
	for _, f := range in.Config {
		words = append(words, f.Name, f.Value)
	}
	switch i := slices.Index(words, "--outbox"); {
	case slices.Contains(words, "--all-outboxes"):
	case i >= 0 && i+1 < len(words):
		return words[i+1]
	case needsOne && in.Outbox != "":
		return shellquote.Word(in.Outbox)
	}
	return ""
}

// Program returns the start of a command for the outbox of that name, up to the subcommand.
func (in Invocation) Program(outbox string) string {
	words := []string{"postrider"}
	for _, f := range in.Config {
		if !slices.Contains(in.Ignored[shellquote.Word(outbox)], f) {
			words = append(words, f.Name, f.Value)
		}
	}
	return strings.Join(words, " ")
}

// overridden reports whether a command sets the same key as the user's --set.
func overridden(set Flag, words []string) bool {
	key, _, _ := strings.Cut(strings.TrimLeft(set.Value, "$'"), "=")
	return slices.ContainsFunc(words, func(w string) bool { return strings.HasPrefix(w, key+"=") })
}

// fill replaces the placeholders whose values are known, and drops a filter that the table cannot apply.
func (in Invocation) fill(words []string) []string {
	if i := slices.Index(words, "--error"); i >= 0 && i+1 < len(words) && in.NoErrors {
		words = slices.Delete(words, i, i+2)
	}
	if i := slices.Index(words, "EVENT_ID"); i >= 0 && in.EventID != "" {
		if words[i] = shellquote.Operand(in.EventID); strings.HasPrefix(in.EventID, "-") { // no flag may follow "--"
			words = slices.Concat(words[:i], words[i+1:], words[i:i+1])
		}
	}
	if i := slices.Index(words, "--group"); i >= 0 && i+1 < len(words) && words[i+1] == "GROUP" && len(in.Group) > 0 {
		var group []string
		for _, f := range in.Group {
			group = append(group, f.Name, f.Value)
		}
		words = slices.Replace(words, i, i+2, group...)
	}
	return words
}
