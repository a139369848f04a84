package run

import (
	"errors"

	"github.com/postrider/postrider/internal/base/diagnosis"
	"github.com/postrider/postrider/relay/internal/source/db"
	"github.com/postrider/postrider/relay/internal/text/advice"
)

const fixTenantGone = "if the tenant was renamed, it is discovered under its new name\n" +
	"if it was dropped, its outbox retires by itself\n" +
	"if only its table was renamed or dropped, restore the table"

// withListedAdvice adapts an error's remedies to an outbox of a list.
func (o *supervised) withListedAdvice(err error) error {
	setup := diagnosis.As(err)
	if setup == nil {
		return err
	}
	adapted := *setup // Some errors are shared between outboxes.
	adapted.Fix = advice.Invocation{Outbox: o.cfg.Outbox.Name}.Complete(setup.Fix)
	// A tenant's outbox.table is not its own to change, and a new table would hide the renamed one.
	if missing, ok := errors.AsType[*db.MissingError](err); ok && !missing.File && o.arrivals != nil {
		adapted.Fix = diagnosis.Say(fixTenantGone)
	}
	if adapted.Fix.String() == setup.Fix.String() {
		return err
	}
	return &adapted
}
