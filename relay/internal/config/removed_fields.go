package config

import (
	"fmt"

	"github.com/postrider/postrider/internal/base/diagnosis"
	"github.com/postrider/postrider/relay/internal/record/fields"
)

// FieldRules returns protect.rules with protect.removed.
func (c *Config) FieldRules() *fields.Rules {
	rules := &fields.Rules{Rules: c.Protect.Rules}
	for _, text := range c.Protect.Removed {
		if field, err := fields.Parse(text); err == nil { // Loading has reported the others.
			rules.Removed = append(rules.Removed, field)
		}
	}
	return rules
}

func (c *checker) removedFields() {
	for i, text := range c.Protect.Removed {
		if _, err := fields.Parse(text); err != nil {
			c.bad(fmt.Sprintf("protect.removed[%d]", i), show(text)+" is not a field: "+err.Error(), diagnosis.Say("write the event type and the path, as in OrderPaid$.card.number"))
		}
	}
}
