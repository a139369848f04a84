package advice

import (
	"context"
	"log/slog"
	"regexp"

	"github.com/postrider/postrider/internal/base/diagnosis"
)

// Logger returns a logger that completes the remedies in its lines, each with the line's event_id. It finds them in the
// values that are a diagnosis.Text or an error.
func (in Invocation) Logger(log *slog.Logger) *slog.Logger {
	return slog.New(handler{log.Handler(), in})
}

const sqlNote = "sql_note"

// quotedFilter matches a filter that would select nothing once a log has escaped its double quotes. The name in them is used instead.
var quotedFilter = regexp.MustCompile(` --error '[\w :]+"([^"'\\]+)"'`)

type handler struct {
	slog.Handler
	in Invocation
}

func (h handler) Handle(ctx context.Context, r slog.Record) error {
	in, aboutEvent := h.in, false
	for a := range r.Attrs {
		if a.Key == "event_id" {
			in.EventID, aboutEvent = a.Value.String(), true
		}
	}
	out := slog.NewRecord(r.Time, r.Level, r.Message, r.PC)
	var remedies string
	var escaped, noted bool
	for a := range r.Attrs {
		if text := remedyIn(a, aboutEvent); text != nil {
			// Both log formats escape double quotes, which a database then rejects.
			text = text.Map(diagnosis.Command, func(c string) string { return quotedFilter.ReplaceAllString(c, " --error '$1'") })
			text, quotesLeft := unquoteNames(EndSQL(in.Complete(text)))
			a.Value, remedies, escaped = slog.AnyValue(text), remedies+text.String(), escaped || quotesLeft
		}
		noted = noted || a.Key == sqlNote // by an outer handler
		out.AddAttrs(a)
	}
	if escaped && !noted {
		out.AddAttrs(slog.String(sqlNote, "if the log shows a backslash before each quote, remove it before you run the SQL"))
	}
	if note := in.Explain(remedies); note != "" {
		out.AddAttrs(slog.String("command_note", note))
	}
	return h.Handler.Handle(ctx, out)
}

func remedyIn(a slog.Attr, aboutEvent bool) diagnosis.Text {
	switch v := a.Value.Any().(type) {
	case diagnosis.Text:
		return v
	case error:
		if !aboutEvent { // An event's remedy is in the hint.
			return diagnosis.Message(v)
		}
	}
	return nil
}

func (h handler) WithAttrs(attrs []slog.Attr) slog.Handler {
	return handler{h.Handler.WithAttrs(attrs), h.in}
}

func (h handler) WithGroup(name string) slog.Handler {
	return handler{h.Handler.WithGroup(name), h.in}
}
