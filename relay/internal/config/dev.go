package config

import (
	"bytes"
	"path/filepath"
	"slices"
	"strings"

	"github.com/postrider/postrider/internal/base/diagnosis"
)

// DevMarker begins the configuration file that postrider dev writes. It is stored, so it must not change.
const DevMarker = "# Written by postrider dev."

// environFor reads the variables that apply to a file. Most do not apply to that of postrider dev, because a shell that is
// set up for production would otherwise join a real database to the development broker.
func environFor(file []byte, root *node, environ []string) *environment {
	if !bytes.HasPrefix(file, []byte(DevMarker)) {
		return readEnviron(environ)
	}
	applying := []string{"LOG", "LOG_LEVEL", "LOG_FORMAT"}
	if root.namesDatabaseUser() { // Otherwise a password would be an error.
		applying = append(applying, "DATABASE_PASSWORD", "DATABASE_PASSWORD_FILE")
	}
	var ignored []string
	env := readEnviron(slices.DeleteFunc(slices.Clone(environ), func(entry string) bool {
		name, value, _ := strings.Cut(entry, "=")
		rest, ours := strings.CutPrefix(name, environPrefix)
		if slices.Contains(applying, rest) {
			return false
		}
		if ours && value != "" && !foreign(name, value) {
			ignored = append(ignored, name)
		}
		return true
	}))
	if slices.Sort(ignored); len(ignored) > 0 {
		env.notices = append(env.notices, "the configuration of postrider dev ignores these variables: "+strings.Join(slices.Compact(ignored), ", "))
	}
	return env
}

func (n *node) namesDatabaseUser() bool {
	for _, key := range []string{"database", "url"} {
		if n = n.get(key); n == nil {
			return false
		}
	}
	u, err := parseDatabaseURL(n.text)
	return err == nil && u.User.Username() != ""
}

// RecordSettings returns as YAML those settings of the file and the flags that shape the records, and the flags' log settings.
// It also returns the names of the other keys. They are removed before they are decoded, because a production file refers to
// secrets and files that a developer does not have.
func RecordSettings(o Options, databaseURL string) (yaml string, ignored []string, err error) {
	root := &node{kind: kindMapping}
	var problems Problems
	if o.File != "" {
		text, err := readFile(o)
		if err != nil {
			return "", nil, err
		}
		problems = loadFile(root, o.File, text)
	}
	apply := func(flags ...Flag) {
		assignments, found := readFlags(flags)
		problems = append(problems, found...)
		for _, a := range assignments {
			problems = append(problems, assign(root, a)...)
		}
	}
	if root.remove("log") != nil {
		ignored = append(ignored, "log")
	}
	apply(o.Flags...)
	if list := root.remove(outboxesKey); list != nil && (list.kind != kindList || len(list.items) > 0) {
		return "", nil, Problems{ProblemAt(list.origin, outboxesKey, "postrider dev runs only one outbox",
			diagnosis.Say("pass a file with the settings of one entry at its top level"))}
	}
	ignored = append(ignored, root.keepRecordSettings()...)
	// The checks of a mapping depend on the database and the mode.
	apply(Flag{"--database-url", "database.url", databaseURL}, Flag{"dev", "relay.source", "poll"}, Flag{"dev", "relay.after_send", "mark"})
	s := sources{Options: o, env: &environment{}}
	l, found := s.build(root, variant{}, problems)
	if problems = append(problems, found...); len(problems) > 0 {
		return "", nil, explainForDev(problems).sorted().capped()
	}
	if l.Record.Source == "" { // It would otherwise follow dev's own outbox.name.
		apply(Flag{Key: "record.source", Value: "/" + l.Outbox.Name})
	}
	for _, f := range []Flag{{Key: "catalog.dir", Value: l.Catalog.Dir},
		{Key: "protect.encryption_key_file", Value: l.Protect.EncryptionKeyFile}, {Key: "protect.hash_key_file", Value: l.Protect.HashKeyFile}} {
		if path, err := filepath.Abs(f.Value); f.Value != "" && err == nil { // Other commands may run in another directory.
			apply(Flag{Key: f.Key, Value: path})
		}
	}
	if outbox := root.get("outbox"); outbox != nil && outbox.remove("name") != nil {
		ignored = append(ignored, "outbox.name")
	}
	root.remove("database")
	root.remove("relay")
	var w yamlWriter
	w.mapping(s.written(root, (*Loaded).valueTree, Origin.given), "", 0)
	return w.text(), ignored, nil
}

// keepRecordSettings removes the other keys, and returns their names. It leaves unknown ones to be reported, since a misspelled
// section of field rules must not pass.
func (n *node) keepRecordSettings() (removed []string) {
	for _, key := range keysOf(fileType) {
		if !slices.Contains([]string{"outbox", "routes", "topic", "record", "catalog", "protect", "log"}, key) && n.remove(key) != nil {
			removed = append(removed, key)
		}
	}
	if outbox := n.get("outbox"); outbox != nil && outbox.remove("cascade") != nil {
		removed = append(removed, "outbox.cascade")
	}
	return removed
}

// explainForDev replaces the remedies that name a key which dev ignores.
func explainForDev(problems Problems) Problems {
	for i, p := range problems {
		switch {
		case strings.Contains(p.Fix.String(), "schema_registry"):
			problems[i].Fix = diagnosis.Say("postrider dev has none; add --set " + p.Thing + "=raw")
		case p.Thing == "relay.after_send", strings.Contains(p.Fix.String(), "after_send"):
			problems[i].Fix = diagnosis.Say("postrider dev only polls and marks, so the table needs a status or sent_at column\n" +
				"for other modes, start the broker alone with postrider dev --no-relay, and give its address to a relay of your own")
		}
	}
	return problems
}
