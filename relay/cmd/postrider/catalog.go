package main

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/postrider/postrider/internal/base/diagnosis"
	"github.com/postrider/postrider/payload/catalog"
	"github.com/postrider/postrider/relay/internal/ops/preview"
)

// maxCatalogScan bounds the memory of catalog list.
const maxCatalogScan = 100_000

func catalogCommand(c *cli) *cobra.Command {
	var scan int
	list := &cobra.Command{
		Use:   "list",
		Short: "List event types, their topics and their schemas",
		Long: "Lists the event types in the newest rows of the outbox and those that have a schema in catalog.dir.\n" +
			"It only reads, and does not contact Kafka.",
		Example: "  postrider catalog list -c postrider.yaml",
		Args:    args(cobra.NoArgs),
		RunE:    func(cmd *cobra.Command, _ []string) error { return c.listCatalog(cmd.Context(), scan) },
	}
	list.Flags().IntVar(&scan, "scan", 10_000, "maximum number of rows to read")
	check := catalogCheck(c)
	cmd := &cobra.Command{Use: "catalog", Short: "List event types and check schema changes", Example: list.Example + "\n" + check.Example}
	cmd.AddCommand(list, check)
	return cmd
}

// loadSchemas reads the directory that the given key or flag names.
func loadSchemas(key, dir string) (*catalog.Schemas, error) {
	schemas, err := catalog.LoadSchemas(dir)
	if err != nil {
		return nil, schemaDirError(key, dir, err)
	}
	return schemas, nil
}

func schemaDirError(key, dir string, err error) error {
	return diagnosis.Usage.New(key, fmt.Sprintf("cannot load the schemas in %q", dir)).Then(diagnosis.Message(err))
}

type catalogEntry struct {
	EventType string   `json:"event_type"`
	Events    int      `json:"events"`
	Topics    []string `json:"topics"`
	HasSchema bool     `json:"has_schema"`
	Schema    string   `json:"schema,omitempty"`
}

func (c *cli) listCatalog(ctx context.Context, scan int) error {
	if scan < 1 || scan > maxCatalogScan {
		return diagnosis.Usage.New("--scan", fmt.Sprintf("must be between 1 and %d", maxCatalogScan))
	}
	cfg, err := c.loadConfig()
	if err != nil {
		return err
	}
	var schemas *catalog.Schemas
	if cfg.Catalog.Dir == "" {
		c.talk("postrider: catalog.dir is not set, so no event type has a schema")
	} else if schemas, err = loadSchemas("catalog.dir", cfg.Catalog.Dir); err != nil {
		return err
	}
	seen, err := preview.CountTypes(ctx, cfg, scan)
	if err != nil {
		return because(ctx, err)
	}
	if !seen.Complete {
		c.talk("postrider: stopped after %s (--scan); the others may hold more types", number(scan, "row"))
	}
	entries := catalogEntries(seen, schemas.Files())
	return c.print(map[string]any{"types": entries, "scanned": seen.Scanned, "complete": seen.Complete}, func(t *table) {
		t.header("EVENT TYPE", "EVENTS", "TOPICS", "SCHEMA")
		for _, e := range entries {
			t.row(c.fit(cmp.Or(e.EventType, "-")), e.Events, c.fit(cmp.Or(strings.Join(e.Topics, ","), "-")), cmp.Or(e.Schema, "none"))
		}
	})
}

func catalogEntries(seen *preview.Types, files map[string]string) []catalogEntry {
	names := slices.AppendSeq(slices.Collect(maps.Keys(seen.Events)), maps.Keys(files))
	slices.Sort(names)
	entries := []catalogEntry{}
	for _, name := range slices.Compact(names) {
		e := catalogEntry{EventType: name, Topics: []string{}}
		for topic, n := range seen.Events[name] {
			e.Topics, e.Events = append(e.Topics, topic), e.Events+n
		}
		slices.Sort(e.Topics)
		e.Schema, e.HasSchema = files[name]
		entries = append(entries, e)
	}
	return entries
}
