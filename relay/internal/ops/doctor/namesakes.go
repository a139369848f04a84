package doctor

import (
	"context"
	"fmt"

	"github.com/postrider/postrider/internal/base/diagnosis"
	"github.com/postrider/postrider/relay/internal/ops"
)

const idNamesake = "table.other-schema"

// namesakes only warns, because the table may belong to another service, whose relay is stopped.
func (d *doctor) namesakes(ctx context.Context) error {
	if d.Namesakes == nil {
		return nil
	}
	found, complete, err := d.Namesakes.Find(ctx, d.Config, d.query, d.MaxAge)
	if err != nil {
		d.Skip(diagnosis.Say("cannot list the tables of other schemas: ").Then(diagnosis.Message(err)), idNamesake)
	} else if !complete {
		d.Skip(diagnosis.Say("only some of the other schemas were inspected"), idNamesake)
	}
	for _, other := range found {
		d.Warn(idNamesake, fmt.Sprintf("table %s has unsent events (%s); this configuration does not read it, and no relay seems to", other.Table, ops.CountText(other.Unsent)),
			diagnosis.Say("if your service writes there, set outbox.table to that name, or correct the service's schema or search_path\n"+
				"if it is another outbox, start its relay, or add --ignore "+idNamesake))
	}
	return nil
}
