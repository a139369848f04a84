package doctor

import (
	"context"
	"log/slog"

	"github.com/postrider/postrider/internal/base/diagnosis"
	"github.com/postrider/postrider/relay/internal/kafka/binding"
	"github.com/postrider/postrider/relay/internal/source/lineage"
	"github.com/postrider/postrider/relay/internal/store"
)

func (d *doctor) rowNumbers(ctx context.Context, site *lineage.Site, guard *binding.Guard) {
	const id = "duplicates.row-numbers"
	if site.Table == nil || d.found("kafka.acl") {
		return
	}
	numbers := store.GuardNumbers(d.Config, d.box, site, slog.New(slog.DiscardHandler))
	if numbers == nil {
		return
	}
	if bound, err := guard.Bound(ctx); err != nil {
		d.Skip(diagnosis.Message(err), id)
	} else {
		d.Record(id, numbers.Predict(ctx, bound))
	}
}
