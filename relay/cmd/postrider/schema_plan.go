package main

import (
	"github.com/postrider/postrider/internal/base/diagnosis"
	"github.com/postrider/postrider/outbox"
	"github.com/postrider/postrider/relay/internal/config"
	"github.com/postrider/postrider/relay/internal/store"
	"github.com/postrider/postrider/schema"
)

func (c *cli) schemaPlan(loaded *config.Loaded, d outbox.Dialect, flags layoutFlags, only []schema.Part) (store.SchemaPlan, error) {
	p, err := store.PlanSchema(&loaded.Config, d, flags.partitioned, only)
	switch {
	case err != nil:
	case p.Standard():
		p.Layout, err = c.schemaLayout(loaded, d, flags, only)
	case flags.payload != "":
		err = diagnosis.Usage.New("--payload", "the outbox table is mapped, so it is not created").Say("omit --payload")
	case flags.partitioned:
		err = diagnosis.Usage.New("--partitioned", "the outbox table is mapped, so it is not created").Say("omit --partitioned")
	case len(only) == 0:
		c.talk("table %q is mapped (by outbox.preset, columns or states) and is neither created nor altered; for the inbox tables, add --only inbox", loaded.Table().Name)
	}
	return p, err
}
