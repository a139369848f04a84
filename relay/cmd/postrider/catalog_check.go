package main

import (
	"cmp"
	"errors"
	"strings"

	"github.com/spf13/cobra"

	"github.com/postrider/postrider/internal/base/diagnosis"
	"github.com/postrider/postrider/payload/catalog"
)

var compatibilityModes = map[string][]catalog.Direction{
	"full":     {catalog.Backward, catalog.Forward},
	"backward": {catalog.Backward},
	"forward":  {catalog.Forward},
}

func catalogCheck(c *cli) *cobra.Command {
	var against, mode string
	var allowUndecided bool
	cmd := &cobra.Command{
		Use:   "check [DIR] --against DIR",
		Short: "Check schemas for breaking changes",
		Long: "Compares the schemas in DIR, by default catalog.dir, with an earlier version. Exits with code 3 if a change\n" +
			"is breaking or its effect cannot be decided. It needs neither the database nor Kafka.",
		Example: "  postrider catalog check schemas --against released/schemas",
		Args:    args(cobra.MaximumNArgs(1)),
		RunE: func(_ *cobra.Command, dirs []string) error {
			directions := compatibilityModes[strings.ToLower(mode)]
			if directions == nil {
				return diagnosis.Usage.New("--mode", "unknown mode").Say("use full, backward or forward")
			}
			if against == "" {
				return diagnosis.Usage.New("--against", "is required").Say("pass the directory with the earlier schemas")
			}
			dir, err := c.catalogDir(dirs)
			if err != nil {
				return err
			}
			after, err := loadSchemas("catalog", dir)
			if err != nil {
				return err
			}
			before, err := catalog.LoadSchemas(against)
			if errors.Is(err, catalog.ErrEmpty) {
				c.talk("%q has no schemas, so every event type is new", against)
			} else if err != nil {
				return schemaDirError("--against", against, err)
			}
			return c.printChanges(catalog.Compare(before, after, directions...), allowUndecided)
		},
	}
	cmd.Flags().StringVar(&against, "against", "", "directory with the earlier schemas")
	cmd.Flags().StringVar(&mode, "mode", "full", "backward (new schemas accept old events), forward (old schemas accept new events) or full (both)")
	cmd.Flags().BoolVar(&allowUndecided, "allow-undecided", false, "report undecided changes without failing")
	return cmd
}

func (c *cli) catalogDir(args []string) (string, error) {
	if len(args) > 0 {
		return args[0], nil
	}
	loaded, err := c.load()
	if err != nil {
		return "", err
	}
	if loaded.Catalog.Dir == "" {
		return "", diagnosis.Usage.New("catalog.dir", "is not set").Say("set it, or pass the directory as an argument")
	}
	return loaded.Catalog.Dir, nil
}

func (c *cli) printChanges(types []catalog.Comparison, allowUndecided bool) error {
	count := map[catalog.Result]int{}
	for _, t := range types {
		count[t.Result]++
	}
	breaking, undecided := count[catalog.Breaking], count[catalog.Undecided]
	result := map[string]any{"compatible": breaking+undecided == 0, "breaking": breaking, "undecided": undecided, "types": types}
	err := c.print(result, func(t *table) {
		t.header("EVENT TYPE", "RESULT", "DIRECTION", "PATH", "CHANGE")
		for _, e := range types {
			if len(e.Findings) == 0 {
				t.row(e.EventType, e.Result, "")
			}
			for _, f := range e.Findings {
				t.row(e.EventType, f.Result, cmp.Or(f.Direction, "-"), f.Path, f.Change)
			}
		}
	})
	if err != nil {
		return err
	}
	c.talk("%s: %d breaking, %d undecided", number(len(types), "event type"), breaking, undecided)
	if undecided > 0 && !allowUndecided {
		c.talk("review the undecided changes, then pass --allow-undecided")
	} else if breaking == 0 {
		return nil
	}
	return withCode(exitFindings, nil)
}
