package ops

import (
	"context"
	"log/slog"
)

// OutboxLogger returns the logger for one outbox of a list. Its lines name the outbox, and their remedies select it.
func OutboxLogger(log *slog.Logger, name string) *slog.Logger {
	return slog.New(selectingHandler{log.With("outbox", name).Handler(), name})
}

type selectingHandler struct {
	slog.Handler
	name string
}

func (h selectingHandler) Handle(ctx context.Context, r slog.Record) error {
	out := slog.NewRecord(r.Time, r.Level, r.Message, r.PC)
	for a := range r.Attrs {
		if (a.Key == "hint" || a.Key == "fix") && a.Value.Kind() == slog.KindString {
			a.Value = slog.StringValue(SelectOutbox(h.name, a.Value.String()))
		}
		out.AddAttrs(a)
	}
	return h.Handler.Handle(ctx, out)
}

func (h selectingHandler) WithAttrs(attrs []slog.Attr) slog.Handler {
	return selectingHandler{h.Handler.WithAttrs(attrs), h.name}
}

func (h selectingHandler) WithGroup(name string) slog.Handler {
	return selectingHandler{h.Handler.WithGroup(name), h.name}
}
