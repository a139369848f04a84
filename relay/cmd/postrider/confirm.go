package main

import (
	"bufio"
	"context"
	"fmt"
	"strings"

	"github.com/postrider/postrider/internal/base/diagnosis"
)

const (
	yesUsage    = "do not ask for confirmation"
	dryRunUsage = "show what would be done without changing anything"
)

// confirm asks at a terminal; without one the answer must have been given as --yes.
func (c *cli) confirm(ctx context.Context, what string) error {
	if !isTerminal(c.in) {
		return diagnosis.Usage.New(what, "confirmation required, but stdin is not a terminal").Say("add --dry-run to preview\nadd --yes to confirm")
	}
	fmt.Fprint(c.errOut, what+"? [y/N] ")
	answer := make(chan string, 1)
	go func() {
		line, _ := bufio.NewReader(c.in).ReadString('\n')
		answer <- strings.ToLower(strings.TrimSpace(line))
	}()
	select {
	case <-ctx.Done():
		c.talk("")
		return context.Cause(ctx)
	case said := <-answer:
		if said != "y" && said != "yes" {
			return diagnosis.Usage.New(what, "canceled")
		}
		return nil
	}
}
