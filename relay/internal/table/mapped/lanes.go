package mapped

import (
	"context"

	"github.com/postrider/postrider/relay"
)

// Own implements relay.LaneStore.
func (s *Store) Own(_ context.Context, lanes []relay.OwnLane) error {
	numbers, err := s.options.OwnedLanes(lanes)
	if err != nil {
		return err
	}
	s.lanes, s.pass = set(numbers), pass{}
	return nil
}

// Low implements relay.LaneStore. Every pass starts at the oldest unsent row, so there is no position.
func (s *Store) Low() string { return "" }

func (s *Store) owns(id relay.RowID, key *string) bool {
	if s.options.Claim != relay.ClaimLanes || len(s.lanes) == int(s.options.Lanes) {
		return true
	}
	if key == nil {
		key = new(string(id))
	}
	return s.lanes[relay.LaneOf(*key, s.options.Lanes)]
}

func set[T comparable](items []T) map[T]bool {
	members := make(map[T]bool, len(items))
	for _, item := range items {
		members[item] = true
	}
	return members
}
