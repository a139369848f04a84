package relay

import "context"

// redirect applies those choices. Only an event with a retry count can have one, so others cost no query.
func (p *poller) redirect(ctx context.Context, evs []*Event) error {
	if p.store.redirector == nil {
		return nil
	}
	var rows []RowID
	for _, e := range evs {
		if e.RetryCount > 0 {
			rows = append(rows, e.Row)
		}
	}
	if len(rows) == 0 {
		return nil
	}
	topics, err := p.store.redirector.Redirects(ctx, rows)
	for _, e := range evs {
		if topic := topics[e.Row]; topic != "" {
			e.Topic, e.redirected = topic, true
		}
	}
	return err
}
