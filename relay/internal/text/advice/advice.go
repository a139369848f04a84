// Package advice makes remedies run as they are pasted. Messages name a command in its shortest form, with EVENT_ID
// and --group GROUP for what they do not know, and this package completes it where the text leaves the process.
// Only text that Postrider wrote may be passed in. User data within it must be quoted, and is then left alone.
package advice

import (
	"cmp"
	"context"
	"regexp"
	"slices"
	"strings"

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
	// quoted matches what %q and shellquote.Word produce.
	quoted = `"(?:[^"\\\n]|\\.)*"|(?:^| )\$?'[^']*'(?:\\''[^']*')*`
	word   = `(?:[^\s;,()'"\\]|,[^\s;,()'"]|'[^']*'|\\')+`
	value  = `(?:[^-\s;,()'"\\]|'[^']*')(?:` + word + `)?` // a word that is no flag

	oneOutboxVerbs = "archive|compare|events|lanes|mode|partitions|prune|schema apply|source|topics|trace|verify"
	otherVerbs     = "catalog|config print|config validate|connect-config|deadletters|doctor|inbox|plan|run|schema|status"
)

// command matches quoted text, or a command that reads the configuration.
var command = regexp.MustCompile(`(?m)` + quoted + `|(?P<before>^|[ (])postrider(?P<outbox> --outbox ` + word + `)?` +
	`(?P<rest> (?:(?P<one>` + oneOutboxVerbs + `)|` + otherVerbs + `)\b(?: [a-z]+)?(?: EVENT_ID| -[-a-z]+(?: ` + value + `)?)*)`)

var (
	argument = regexp.MustCompile(word)
	// A command with one of these flags names its own configuration, or needs none.
	selectsItself = []string{"-c", "--database-url", "--help"}
)

// Complete adds what is known to each command in a remedy. A text may be completed with Outbox or EventID first, and
// with Config later.
func (in Invocation) Complete(text string) string {
	if text = in.completeKafka(text); !strings.Contains(text, "postrider ") {
		return text
	}
	return command.ReplaceAllStringFunc(text, func(found string) string {
		m := command.FindStringSubmatch(found)
		part := func(name string) string { return m[command.SubexpIndex(name)] }
		words := argument.FindAllString(part("rest"), -1)
		if len(words) == 0 || slices.ContainsFunc(words, func(w string) bool { return slices.Contains(selectsItself, w) }) {
			return found
		}
		chosen := part("outbox") != "" || slices.Contains(words, "--outbox") || slices.Contains(words, "--all-outboxes")
		line := part("before") + "postrider"
		ignored := in.Ignored[in.outboxOf(argument.FindAllString(found, -1), part("one") != "")]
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
	})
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

// storedRetry matches the commands that relays have written to last_error, and nothing that goes on differently.
var storedRetry = regexp.MustCompile(`\brun postrider events retry(?:( --status DEAD(?: --error '[\w .:"/-]+')?)| EVENT_ID)?( --to-topic NAME)?([,;)]| for any |$)`)

// LastError completes the remedy in an event's stored error. Anyone who writes the table can write that text, so only
// the relay's own retry commands are recognized, and the text can only narrow them with a quoted filter. Kafka's tools get
// no credentials here, because the text names the server that would receive them.
func (in Invocation) LastError(text, eventID string) string {
	in.EventID = eventID
	return storedRetry.ReplaceAllStringFunc(text, func(found string) string {
		m := storedRetry.FindStringSubmatch(found)
		return in.Complete("run postrider events retry"+cmp.Or(m[1], " EVENT_ID")+m[2]) + m[3]
	})
}

type contextKey struct{}

// With passes an invocation to a relay's console, through API that has no place for it.
func With(ctx context.Context, in Invocation) context.Context {
	return context.WithValue(ctx, contextKey{}, in)
}

// From returns the invocation of With, or the zero value.
func From(ctx context.Context) Invocation {
	in, _ := ctx.Value(contextKey{}).(Invocation)
	return in
}
