package ops

import (
	"context"
	"maps"
	"strings"

	"github.com/postrider/postrider/relay/internal/config"
	"github.com/postrider/postrider/relay/internal/ops/deadletters"
	"github.com/postrider/postrider/relay/internal/store"
)

// DeadLetterSelection describes a filter and the first records that it selected, for the audit table.
func DeadLetterSelection(f deadletters.Filter, letters ...deadletters.Letter) AuditSelection {
	s := AuditSelection{EventIDs: []string{}, Filters: map[string]string{
		"group": f.Group, "origin": f.Topic, "type": f.Type, "key": f.Key, "class": f.Class, "error": f.Error, "record": strings.Join(f.IDs, ","),
	}}
	maps.DeleteFunc(s.Filters, func(_, value string) bool { return value == "" })
	for i := range min(len(letters), repairBatch) {
		s.addKey(letters[i].Key)
		if id := letters[i].EventID; id != "" {
			s.EventIDs = append(s.EventIDs, id)
		}
	}
	return s
}

// RevealDeadLetter is RevealEvent for a dead-letter record.
func RevealDeadLetter(ctx context.Context, cfg *config.Config, store store.Outbox, audit Audit, l *deadletters.Full) (*Revealed, error) {
	id, err := AuditReveal(ctx, store, audit, DeadLetterSelection(deadletters.Filter{Group: l.Group, IDs: []string{l.Position.String()}}, l.Letter))
	if err != nil {
		return nil, err
	}
	r := NewRevealed(MaskDeadLetter(cfg, l))
	r.AuditID = id
	for _, h := range l.Headers {
		r.AddHeader(cfg, h.Key, h.Value)
	}
	return r, nil
}
