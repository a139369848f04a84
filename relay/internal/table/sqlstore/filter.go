package sqlstore

import (
	"context"
	"math/big"
	"strings"

	"github.com/postrider/postrider/relay"
)

// Rejects reports whether the table cannot apply a filter. It reads no events.
func (a *Admin) Rejects(ctx context.Context, f relay.Filter) bool {
	var err error
	if a.Mapped != nil {
		_, err = a.Mapped.Candidates(ctx, f)
	} else {
		_, _, err = a.where(f)
	}
	setup := relay.AsSetup(err)
	return setup != nil && setup.Kind == relay.SetupUsage
}

// where turns a filter into a condition. A filter on an unmapped column is a usage error: ignoring it would
// select too many rows, and matching nothing would hide the mistake.
func (a *Admin) where(f relay.Filter) (condition string, args []any, err error) {
	if a.Encode != nil {
		f = a.Encode(f)
	}
	bind := a.binder(&args)
	c, parts := &a.Columns, []string{"TRUE"}
	for _, term := range []struct {
		used         bool
		name, column string
		sql          func() string
	}{
		{len(f.EventIDs) > 0, "id", c.ID, func() string { return a.EventIDs(f.EventIDs, bind) }},
		{f.Type != "", "event_type", c.EventType, func() string { return a.Text(c.EventType) + " = " + bind(f.Type) }},
		{f.AggregateType != "", "aggregate_type", c.AggregateType, func() string { return a.Text(c.AggregateType) + " = " + bind(f.AggregateType) }},
		{f.Key != "", "message_key", c.MessageKey + c.AggregateID, func() string { return a.Key + " = " + bind(f.Key) }},
		{f.Topic != "", "topic", c.Topic, func() string { return a.Text(c.Topic) + " = " + bind(f.Topic) }},
		{f.Error != "", "last_error", c.LastError, func() string { return a.Contains + "(" + a.Text(c.LastError) + ", " + bind(f.Error) + ") > 0" }},
		{f.Since > 0, "created_at", c.CreatedAt, func() string { return a.Since(f.Since) }},
	} {
		if !term.used {
			continue
		}
		if term.column == "" {
			return "", nil, NotMapped(a.Name, term.name)
		}
		parts = append(parts, term.sql())
	}
	if len(f.States) > 0 {
		parts = append(parts, a.is(f.States...))
	}
	if f.After != "" {
		n, ok := new(big.Int).SetString(string(f.After), 10) // ids may be signed or unsigned
		if !ok {
			return "", nil, a.notARow(f.After)
		}
		op := " > "
		if a.descending {
			op = " < "
		}
		parts = append(parts, a.Row+op+n.String())
	}
	return strings.Join(parts, " AND "), args, nil
}
