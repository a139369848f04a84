package inboxtable

import "context"

// ParkedWithoutKey returns the ids of the parked events that have no key, oldest first.
func (g Group) ParkedWithoutKey(ctx context.Context) ([]string, error) {
	rows, err := g.Table.Query(ctx, "SELECT event_id FROM inbox_parked"+g.where()+" AND record_key IS NULL ORDER BY parked_at", g.Name)
	var ids []string
	for _, row := range rows {
		ids = append(ids, row[0].String)
	}
	return ids, explain("inbox_parked", err)
}
