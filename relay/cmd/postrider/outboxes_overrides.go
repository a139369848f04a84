package main

import (
	"maps"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/postrider/postrider/internal/base/diagnosis"
	"github.com/postrider/postrider/internal/base/shellquote"
	"github.com/postrider/postrider/relay/internal/config"
)

// effect is what a command does to an outbox. It decides which of its flags an entry of the list may override.
type effect int

const (
	// readsOnly also covers a lasting relay, because deployments pass it flags as defaults for all their outboxes.
	readsOnly effect = iota
	// deploys is for the steps that a deployment runs with those same flags.
	deploys
	// changesData is for the commands that offer a preview or ask first.
	changesData
)

func effectOf(cmd *cobra.Command) effect {
	set := func(flag string) bool { on, _ := cmd.Flags().GetBool(flag); return on }
	switch name := commandName(cmd); {
	case name == "schema apply", set("until-drained"):
		return deploys
	case name == "run", name == "verify" && !set("repair"):
	case cmd.Flags().Lookup("yes") != nil, cmd.Flags().Lookup("dry-run") != nil:
		return changesData
	}
	return readsOnly
}

// checkListOverrides is checkOverrides for a command without --outbox. Among several entries a flag is only a default, but
// one that names a database must not lead to a change in another.
func (c *cli) checkListOverrides(shared *config.Loaded) error {
	entries := shared.Outboxes()
	if len(entries) == 1 {
		return c.checkOverrides(shared, entries[0].Loaded)
	}
	given := shared.Origin(needDatabase)
	others := slices.DeleteFunc(slices.Clone(entries), func(e config.OutboxEntry) bool { return !overrides(shared, e.Loaded, needDatabase) })
	if isFlag(given) && len(others) > 0 && (c.outbox.effect == changesData || c.outbox.effect == deploys && len(others) == len(entries)) {
		return overriddenFlag(given, "an outbox", needDatabase, others[0].Origin(needDatabase))
	}
	return nil
}

// checkOverrides refuses to change an outbox with another value than a flag asks for, and warns of a variable that is
// ignored in the same way.
func (c *cli) checkOverrides(shared, outbox *config.Loaded) error {
	var keys []string
	switch c.outbox.effect {
	case readsOnly:
	case changesData:
		keys = slices.Sorted(maps.Keys(shared.Origins))
	case deploys:
		keys = []string{needDatabase}
	}
	for _, key := range keys {
		given := shared.Origin(key)
		section := slices.ContainsFunc(keys, func(other string) bool { return strings.HasPrefix(other, key+".") })
		switch {
		case !overrides(shared, outbox, key), section, key == "outboxes", strings.Contains(key, "["):
		case isFlag(given):
			return overriddenFlag(given, "this outbox", key, outbox.Origin(key))
		case strings.HasPrefix(given.Source, "POSTRIDER_") && given.Line == 0:
			c.talk("postrider: warning: %s has no effect, because this outbox sets %s itself", given.Source, key)
		}
	}
	return nil
}

func overrides(shared, outbox *config.Loaded, key string) bool {
	if key == needDatabase && shared.Database.URL.Reveal() == outbox.Database.URL.Reveal() { // The entry may take it from a variable.
		return false
	}
	return shared.Origin(key) != outbox.Origin(key)
}

func isFlag(o config.Origin) bool { return strings.HasPrefix(o.Source, "--") }

func overriddenFlag(given config.Origin, outbox, key string, used config.Origin) error {
	return diagnosis.Usage.New(given.Source, "has no effect, because "+outbox+" sets "+key+" itself ("+used.String()+")").
		Say("change the outbox's entry, or remove the flag\nif a command over several outboxes needs the value, set " + key + " at the top level of the file")
}

// overriding returns the quoted names of the listed outboxes that set a key themselves. The empty name stands for a command
// that chooses none, which works on a list's only entry.
func (s *selection) overriding(key string) (names []string) {
	shared := s.shared.Load()
	if shared == nil {
		return nil
	}
	entries := shared.Outboxes()
	for _, e := range entries {
		if overrides(shared, e.Loaded, key) {
			names = append(names, shellquote.Word(e.Outbox.Name))
		}
	}
	if len(entries) == 1 && len(names) == 1 {
		names = append(names, "")
	}
	return names
}
