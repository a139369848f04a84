package main

import (
	"encoding/json"
	"maps"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/postrider/postrider/internal/base/diagnosis"
	"github.com/postrider/postrider/relay/internal/ops"
	"github.com/postrider/postrider/relay/internal/store"
)

func eventsAuditCommand(c *cli) *cobra.Command {
	var limit int
	cmd := &cobra.Command{
		Use:     "audit",
		Short:   "List past retries, discards and replays, newest first",
		Example: "  postrider events audit\n  postrider events audit --limit 1000 -o json",
		Args:    args(cobra.NoArgs),
		RunE: func(cmd *cobra.Command, _ []string) error {
			if limit < 1 {
				return diagnosis.Usage.New("--limit", "must be at least 1")
			}
			return c.lookStore(cmd.Context(), func(cfg *store.Target, store store.Outbox) error {
				entries, err := ops.AuditEntries(cmd.Context(), store, cfg.Table().Name, "", limit)
				if err != nil {
					return err
				}
				return c.print(entries, func(t *table) {
					t.header("STARTED", "ACTOR", "ACTION", "TABLE", "EVENTS", "OUTCOME", "SELECTION", "REASON")
					for _, e := range entries {
						t.row(e.StartedAt, e.Actor, e.Action, e.Table, e.Events, e.Outcome, selectionSummary(e.Selection), c.fit(e.Reason))
					}
				})
			})
		},
	}
	cmd.Flags().IntVar(&limit, "limit", 50, "maximum number of entries")
	return cmd
}

func selectionSummary(text []byte) string {
	var s ops.AuditSelection
	if json.Unmarshal(text, &s) != nil {
		return cut(string(text), 80)
	}
	var words []string
	for _, name := range slices.Sorted(maps.Keys(s.Filters)) {
		words = append(words, name+"="+s.Filters[name])
	}
	return strings.Join(append(words, cut(strings.Join(s.EventIDs, ","), 40)), " ")
}
