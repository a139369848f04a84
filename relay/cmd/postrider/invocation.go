package main

import (
	"regexp"
	"strings"

	"github.com/spf13/cobra"

	"github.com/postrider/postrider/internal/base/diagnosis"
	"github.com/postrider/postrider/internal/base/shellquote"
	"github.com/postrider/postrider/relay/internal/text/advice"
)

// invocation returns what the commands that this one suggests need to reach the same outbox.
func (c *cli) invocation() advice.Invocation {
	in := c.subject
	add := func(name, value string) { in.Config = append(in.Config, advice.Flag{Name: name, Value: value}) }
	in.Ignored = map[string][]advice.Flag{}
	addSetting := func(name, key, value string) {
		add(name, value)
		for _, outbox := range c.outbox.overriding(key) {
			in.Ignored[outbox] = append(in.Ignored[outbox], advice.Flag{Name: name, Value: value})
		}
	}
	switch file := c.config.file; {
	case file == "-" || strings.HasPrefix(file, "/dev/"): // a pipe cannot be read again
		add("-c", "FILE")
	case file != "":
		add("-c", shellquote.Word(file))
	}
	for _, entry := range c.config.set {
		if key, value, ok := strings.Cut(entry, "="); ok && settingName.MatchString(key) {
			addSetting("--set", key, key+"="+c.shown(&in, key, value))
		}
	}
	if url := c.config.databaseURL; url != "" {
		addSetting("--database-url", needDatabase, c.shown(&in, needDatabase, url))
	}
	if servers := c.config.bootstrapServers; servers != "" {
		addSetting("--bootstrap-servers", needKafka, c.shown(&in, needKafka, servers))
	}
	if c.outbox.name != "" {
		add("--outbox", shellquote.Word(c.outbox.name))
	}
	in.Outbox, in.CommandConfig = c.outbox.visiting, c.commandConfig
	return in
}

// noteSubject remembers the consumer group or the one event that a command is about.
func (c *cli) noteSubject(cmd *cobra.Command, args []string) {
	if !c.outbox.topLevel {
		if len(args) == 1 && strings.Contains(cmd.Use, "EVENT_ID") {
			c.subject.EventID = args[0]
		}
		return
	}
	for _, name := range []string{"group", "topic"} {
		if value, _ := cmd.Flags().GetString(name); value != "" {
			c.subject.Group = append(c.subject.Group, advice.Flag{Name: "--" + name, Value: shellquote.Word(value)})
		}
	}
}

var (
	settingName  = regexp.MustCompile(`^[\w.-]+$`)
	variableName = regexp.MustCompile(`^[A-Za-z]\w*$`)
	// plainURL matches only database URLs that cannot hold a secret.
	plainURL = regexp.MustCompile(`^(sqlite:[^?@]+|[a-z]+://([\w.-]+@)?((\[[\da-f:]+\]|[\w.-]+)(:\d+)?(,[\w.-]+(:\d+)?)*)?(/[\w.-]*)?` +
		`(\?((sslmode|sslrootcert|tls|host|port|user|search_path|target_session_attrs)=[\w./,-]*&?)+)?)$`)
	// These sections describe tables and records, so "key" means a message key there, and braces a template.
	plainSection = regexp.MustCompile(`^(outbox|record|relay|retention|routes|topic)(\.|$)`)
)

func maybeSecret(key, value string) bool {
	if key == needDatabase {
		return !plainURL.MatchString(value)
	}
	return advice.SoundsSecret(key+" "+value) ||
		!plainSection.MatchString(key) && (strings.Contains(strings.ToLower(key), "key") || strings.Contains(value, "{"))
}

// shown quotes a setting's value. In place of one that may be a secret it returns the variable that holds it, or else
// a placeholder: without the flag, the command could reach another database.
func (c *cli) shown(in *advice.Invocation, key, value string) string {
	if value == "" || !maybeSecret(key, value) {
		return shellquote.Word(value)
	}
	for _, entry := range c.environ {
		if name, held, _ := strings.Cut(entry, "="); held == value && variableName.MatchString(name) {
			return `"$` + name + `"`
		}
	}
	return in.Hide(key)
}

// suggest completes the commands in a text.
func (c *cli) suggest(text diagnosis.Text) string {
	return advice.EndSQL(c.invocation().Complete(text)).String()
}

// suggestAll completes the notes of a report in place.
func (c *cli) suggestAll(notes []diagnosis.Text) {
	for i, note := range notes {
		notes[i] = diagnosis.Say(c.suggest(note))
	}
}

// advise is talk for a line with a remedy.
func (c *cli) advise(text diagnosis.Text) {
	line := c.suggest(text)
	c.talk("%s", line)
	c.explainHidden(line)
}

// explainHidden follows printed text whose commands may have a placeholder for a secret.
func (c *cli) explainHidden(printed string) {
	if note := c.invocation().Explain(printed); note != "" {
		c.talk("%s", note)
	}
}
