package app

import (
	"regexp"
	"strings"

	"github.com/postrider/postrider/relay"
)

// moveCommand matches the commands that confirm a move, which a list refuses without --outbox.
var moveCommand = regexp.MustCompile(`postrider (source resume|source reset|lanes reset)`)

const fixTenantGone = "if the tenant was renamed, it is discovered under its new name\n" +
	"if it was dropped, its outbox retires by itself\n" +
	"if only its table was renamed or dropped, restore the table"

// withListedAdvice adapts an error's remedies to an outbox of a list.
func (o *supervised) withListedAdvice(err error) error {
	setup := relay.AsSetup(err)
	if setup == nil {
		return err
	}
	adapted := *setup // Some errors are shared between outboxes.
	adapted.Fix = moveCommand.ReplaceAllString(setup.Fix, "$0 --outbox "+o.cfg.Outbox.Name)
	// A tenant's outbox.table is not its own to change, and a new table would hide the renamed one.
	if o.arrivals != nil && setup.Kind == relay.SetupNotFound && strings.Contains(setup.Fix, "outbox.table") {
		adapted.Fix = fixTenantGone
	}
	if adapted.Fix == setup.Fix {
		return err
	}
	return &adapted
}
