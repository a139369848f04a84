package positions

import "github.com/postrider/postrider/internal/position"

// Saved returns, by topic and partition, the offsets before which the database has finished everything. A topic that is
// deleted, forbidden or recreated has no partitions there.
func (g *Group) Saved() (map[string]map[int32]int64, error) {
	if len(g.rows) == 0 {
		return nil, g.noPositions("")
	}
	saved := map[string]map[int32]int64{}
	topics, unseen := g.Topics()
	for _, name := range append(topics, unseen...) {
		saved[name] = map[int32]int64{}
		for number := range g.topics[name].Partitions {
			if offset, exists := g.rows[position.RowOf(name, g.topics[name].ID, number)]; exists {
				saved[name][number] = offset
			}
		}
	}
	return saved, nil
}
