package config

import (
	"fmt"
	"slices"

	"github.com/postrider/postrider/internal/base/diagnosis"
	"github.com/postrider/postrider/payload/protect"
	"github.com/postrider/postrider/relay/internal/event"
	"github.com/postrider/postrider/relay/internal/source/table/mapping"
)

// Protect holds the field rules that the relay applies. Load does not read the key files, because most commands
// work without them.
type Protect struct {
	EncryptionKeyFile string
	HashKeyFile       string
	Rules             []protect.Rule
	// Removed lists fields that the rules no longer protect. Config.FieldRules parses it.
	Removed []string
	// Shared is "add" or "replace": what an entry's rules and denied headers do to the shared ones. Empty replaces too.
	Shared string
}

// rulesNotLoaded stands in until package encoder has loaded the rules, so that they cannot be skipped.
func rulesNotLoaded(*event.Event) ([]byte, *event.Failure) {
	return nil, &event.Failure{Class: event.ClassPermanent, Code: "PAYLOAD_NOT_PROTECTED", Text: "protect.rules is set, but the encoder does not apply it"}
}

// checkKeep refuses an empty keep list, which would keep every field. The exception is a rule that spells out
// every action, as config print does.
func (d *decoder) checkKeep(path string, n *node, rule *protect.Rule) {
	keep := n.get("keep")
	printed := !slices.ContainsFunc([]string{"drop", "mask", "hash", "encrypt"}, func(action string) bool { return n.get(action) == nil })
	if keep != nil && len(rule.Keep) == 0 && !printed {
		d.add(keep, path+".keep", "lists no fields", "list the fields to publish\nto publish all fields, remove keep\nto publish none, use drop: [\"*\"]")
	}
}

func (c *checker) fieldRules() {
	c.removedFields()
	copies := c.payloadCopies()
	for i, r := range c.Protect.Rules {
		path := fmt.Sprintf("protect.rules[%d]", i)
		if err := r.Validate(); err != nil {
			c.bad(path, err.Error(), nil)
			continue
		}
		if r.EventType != "*" && c.Outbox.Columns.EventType == "" {
			c.bad(path+".event_type", "never matches, because the table has no event type", diagnosis.Say(`set outbox.columns.event_type, or use "*"`))
		}
		if len(r.Encrypt) > 0 && c.Protect.EncryptionKeyFile == "" {
			c.bad(path+".encrypt", "needs protect.encryption_key_file", diagnosis.Say("create one with postrider keys create FILE"))
		}
		if len(r.Hash) > 0 && c.Protect.HashKeyFile == "" {
			c.bad(path+".hash", "needs protect.hash_key_file", diagnosis.Say("create one with postrider keys create --hash FILE"))
		}
		for _, column := range columnsCopying(copies, protect.Rule{EventType: r.EventType, Mask: slices.Concat(r.Mask, r.Hash, r.Encrypt)}) {
			c.bad(path, "protects a field that "+column+" would publish in clear", diagnosis.Say("map that key to another field, or protect the field in the writer"))
		}
		// Moving a field from the payload to a header can be intended.
		for _, column := range columnsCopying(copies, protect.Rule{EventType: r.EventType, Keep: r.Keep, Drop: r.Drop}) {
			c.Notices = append(c.Notices, fmt.Sprintf("%s: %s: removes a field that %s still publishes", c.Origin(path), path, column))
		}
	}
}

// payloadCopy is a key that names a column, and the parts of the payload that it reads.
type payloadCopy struct {
	key   string
	paths map[string]bool
}

func (c *checker) payloadCopies() (copies []payloadCopy) {
	if len(c.Protect.Rules) == 0 {
		return nil
	}
	columns := c.Record.columns()
	for _, column := range mapping.Logical(&c.Outbox.Columns) {
		if column.Name != "payload" {
			columns = append(columns, placedColumn{"outbox.columns." + column.Name, *column.Column})
		}
	}
	for _, column := range columns {
		paths := map[string]bool{}
		for _, path := range mapping.CopiedPaths(c.Outbox.Columns.Payload, column.spec) {
			paths[path.String()] = true
		}
		copies = append(copies, payloadCopy{column.path, paths})
	}
	return copies
}

// columnsCopying returns the keys that read a payload field which the rule changes.
func columnsCopying(copies []payloadCopy, r protect.Rule) (keys []string) {
	p, err := protect.New(protect.Options{Rules: []protect.Rule{r}})
	if err != nil { // the rule has no paths
		return nil
	}
	for _, c := range copies {
		for path := range c.paths {
			if p.Covers(r.EventType, path) {
				keys = append(keys, c.key)
				break
			}
		}
	}
	return keys
}
