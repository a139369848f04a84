package config

import (
	"fmt"
	"slices"

	"github.com/postrider/postrider/relay"
	"github.com/postrider/postrider/relay/internal/mapping"
	"github.com/postrider/postrider/relay/protect"
)

// Protect holds the field rules that the relay applies. Load does not read the key files, because most commands
// work without them.
type Protect struct {
	EncryptionKeyFile string
	HashKeyFile       string
	Rules             []protect.Rule
}

// rulesNotLoaded keeps a relay that is assembled by hand from ignoring protect.rules.
func rulesNotLoaded(*relay.Event) ([]byte, *relay.Failure) {
	return nil, &relay.Failure{Class: relay.ClassPermanent, Code: "PAYLOAD_NOT_PROTECTED", Text: "protect.rules is set, but the encoder does not apply it",
		Hint: "use app.Embed, or set Encoder.Transform"}
}

func (c *checker) fieldRules() {
	for i, r := range c.Protect.Rules {
		path := fmt.Sprintf("protect.rules[%d]", i)
		if err := r.Validate(); err != nil {
			c.bad(path, err.Error(), "")
			continue
		}
		if r.EventType != "*" && c.Outbox.Columns.EventType == "" {
			c.bad(path+".event_type", "never matches, because the table has no event type", `set outbox.columns.event_type, or use "*"`)
		}
		if len(r.Encrypt) > 0 && c.Protect.EncryptionKeyFile == "" {
			c.bad(path+".encrypt", "needs protect.encryption_key_file", "create one with postrider keys create FILE")
		}
		if len(r.Hash) > 0 && c.Protect.HashKeyFile == "" {
			c.bad(path+".hash", "needs protect.hash_key_file", "create one with postrider keys create --hash FILE")
		}
		for _, column := range c.columnsCopying(protect.Rule{EventType: r.EventType, Mask: slices.Concat(r.Mask, r.Hash, r.Encrypt)}) {
			c.bad(path, "protects a field that "+column+" would publish in clear", "map that key to another field, or protect the field in the writer")
		}
		// Moving a field from the payload to a header can be intended.
		for _, column := range c.columnsCopying(protect.Rule{EventType: r.EventType, Keep: r.Keep, Drop: r.Drop}) {
			c.Notices = append(c.Notices, fmt.Sprintf("%s: %s: removes a field that %s still publishes", c.Origin(path), path, column))
		}
	}
}

// columnsCopying returns the keys under outbox.columns that read a payload field which the rule changes.
func (c *checker) columnsCopying(r protect.Rule) (keys []string) {
	p, err := protect.New(protect.Options{Rules: []protect.Rule{r}})
	if err != nil { // the rule has no paths
		return nil
	}
	for _, column := range mapping.Logical(&c.Outbox.Columns) {
		for _, path := range mapping.CopiedPaths(c.Outbox.Columns.Payload, *column.Column) {
			if column.Name != "payload" && p.Covers(r.EventType, path.String()) {
				keys = append(keys, "outbox.columns."+column.Name)
				break
			}
		}
	}
	return keys
}
