package lineage

import (
	"context"
	"strings"
	"time"

	"github.com/postrider/postrider/relay/internal/event"
	"github.com/postrider/postrider/relay/internal/source/db/position"
)

// Sample is a row that was written or published since the name was bound. An older one would not do: shards that were cloned
// from one database have it in common, and it does not show which of two tables is the original.
type Sample struct {
	position.Witness
	// UnsentAt is a time at which the row was still to be sent, in Unix milliseconds by the database's clock, or 0.
	UnsentAt int64 `json:"unsent_at,omitempty"`
}

// sampleOf hashes the time and the payload too, because unrelated tables can have equal ids.
func (s *Site) sampleOf(e *event.Event, waited time.Duration) Sample {
	contents := position.Digest(e.AggregateID, e.CreatedAt.UnixMicro(), string(e.Payload))
	sample := Sample{Witness: position.WitnessOf(string(e.Row), strings.TrimPrefix(e.ID, s.EventIDPrefix), contents)}
	if waited > 0 && !e.CreatedAt.IsZero() {
		sample.UnsentAt = e.CreatedAt.Add(waited).UnixMilli()
	}
	return sample
}

// holds reports whether the table has a sampled row. One that it had already published by itself does not count.
func (s *Site) holds(ctx context.Context, sample Sample) (bool, error) {
	if s.Table == nil || sample.Row == "" {
		return false, nil
	}
	row, err := s.Row(ctx, sample.Row)
	if row == nil || s.sampleOf(&row.Event, 0).Witness != sample.Witness {
		return false, err
	}
	const rounding = time.Second // A column may have no fraction.
	return row.SentAt.IsZero() || row.SentAt.Add(rounding).UnixMilli() >= sample.UnsentAt, nil
}

// Resample keeps the sample for as long as the table has it, since a copy lacks all that is newer than itself. Otherwise it
// takes the last published row, a row that was written while this relay ran, or the next one to be published.
func (s *Site) Resample(ctx context.Context) error {
	own := s.Binding()
	if held, err := s.holds(ctx, own.Sample); held || err != nil {
		return err
	}
	row, err := s.recentRow(ctx, own.origin())
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.needsSample = row == nil; row != nil {
		s.own.Sample = s.sampleOf(&row.Event, 0)
	}
	return err
}

func (s *Site) recentRow(ctx context.Context, own position.Origin) (*event.EventRow, error) {
	row, err := s.Row(ctx, own.Last.Row)
	if err != nil || row != nil && position.WitnessOf(own.Last.Row, row.ID, row.AggregateID) == own.Last {
		return row, err
	}
	running := time.Since(time.UnixMilli(own.Since))
	waiting, err := s.Waiting(ctx)
	for i := range waiting {
		if age := waiting[i].Age; age > 0 && age < running {
			return s.Row(ctx, string(waiting[i].Row))
		}
	}
	return nil, err
}
