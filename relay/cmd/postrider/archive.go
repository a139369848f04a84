package main

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"strings"

	"github.com/spf13/cobra"

	"github.com/postrider/postrider/internal/base/diagnosis"
	"github.com/postrider/postrider/relay/internal/retention/archive"
	"github.com/postrider/postrider/relay/internal/store"
)

func archiveCommand(c *cli) *cobra.Command {
	cmd := &cobra.Command{
		Use:     "archive",
		Short:   "Work with archives of pruned events",
		Example: "  postrider archive restore /var/lib/postrider/archive --dry-run",
	}
	cmd.AddCommand(archiveRestoreCommand(c))
	return cmd
}

func archiveRestoreCommand(c *cli) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "restore FILE|DIR…",
		Short: "Restore archived events as SENT rows",
		Long: "Insert archived events into the outbox table as SENT rows, which are not published again.\n" +
			"Existing rows are never changed, so the command is safe to repeat. Damaged files and rows whose\n" +
			"id is taken are reported and skipped. Directories are searched recursively for *.jsonl.gz.",
		Example: "  postrider archive restore /var/lib/postrider/archive/2026-03-01T*",
	}
	var options archive.Options
	cmd.Flags().BoolVar(&options.DryRun, "dry-run", false, dryRunUsage)
	cmd.Flags().BoolVar(&options.IncludeDead, "include-dead", false, "also restore dead events as SENT, although they were never published")
	cmd.RunE = func(cmd *cobra.Command, paths []string) error {
		if len(paths) == 0 {
			return diagnosis.Usage.New(commandName(cmd), "no archive given").Say("pass archive files or directories")
		}
		for _, path := range paths {
			if _, err := os.Stat(path); errors.Is(err, fs.ErrNotExist) {
				return withCode(exitNotFound, fmt.Errorf("%q: no such file or directory", path))
			}
		}
		cfg, err := c.loadConfig()
		if err != nil {
			return err
		}
		role := store.Repair
		if options.DryRun {
			role = store.Read
		}
		return c.onTarget(cmd.Context(), cfg.AsWriter(), role, func(cfg *store.Target, outbox store.Outbox) error {
			if err := outbox.Can(cmd.Context(), store.Restore); err != nil {
				return err
			}
			rows, err := outbox.Table(cmd.Context())
			if err != nil {
				return err
			}
			res, err := archive.Restore(cmd.Context(), rows.SQL(), paths, options)
			switch {
			case err != nil:
			case res.Files == 0:
				err = withCode(exitNotFound, errors.New("no *.jsonl.gz files found; check the path against retention.archive_dir"))
			case res.SkippedFiles > 0:
				err = fmt.Errorf("%s could not be restored; replace damaged files from a backup", number(res.SkippedFiles, "file"))
			case res.Collisions > 0:
				err = withCode(exitConflict, fmt.Errorf("%s collided with existing rows; restore into an empty table to read them", number(res.Collisions, "row")))
			}
			if res.Files == 0 {
				return err
			}
			if res.Restored > 0 && cfg.Retention.Sent > 0 {
				c.talk("restored rows keep their times and will be pruned again; raise retention.sent on the relays to keep them")
			}
			return errors.Join(err, c.print(res, func(t *table) { drawRestore(t, res) }))
		})
	}
	return cmd
}

func drawRestore(t *table, res archive.Result) {
	verb := "restored"
	if res.DryRun {
		verb = "would be restored"
	}
	t.row(fmt.Sprintf("%s: %s %s as SENT, %d already present", number(res.Files, "file"), number(res.Restored, "row"), verb, res.Present))
	if len(res.Tables) > 0 {
		t.row("archived from " + strings.Join(res.Tables, ", "))
	}
	if res.RestoredDead > 0 {
		t.row("including " + number(res.RestoredDead, "dead row") + ", never published")
	}
	if res.SkippedDead > 0 {
		t.row(number(res.SkippedDead, "dead row") + " skipped (never published); --include-dead restores dead rows as SENT")
	}
	for _, p := range res.Problems {
		if p.Row != "" {
			p.File = "row " + p.Row + " of " + p.File
		}
		t.row("skipped " + p.File + ": " + p.Reason)
	}
	if more := res.SkippedFiles + res.Collisions - len(res.Problems); more > 0 {
		t.row(fmt.Sprintf("and %d more", more))
	}
}
