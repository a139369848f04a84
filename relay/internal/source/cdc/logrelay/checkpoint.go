package logrelay

import (
	"encoding/json"
	"fmt"
	"time"

	"github.com/postrider/postrider/internal/base/diagnosis"
	"github.com/postrider/postrider/relay/internal/event"
	"github.com/postrider/postrider/relay/internal/source/cdc"
)

const checkpointFormat = 1

// Checkpoint is committed with each batch. It is stored in Kafka, so its JSON form is permanent.
type Checkpoint struct {
	Format int       `json:"format"`
	At     time.Time `json:"at"`
	// Position is where reading resumes. It is nil until the first start has completed.
	Position *cdc.Position `json:"position,omitempty"`
	// Seq is the parked table's sequence number once this checkpoint has been applied to it.
	Seq int64 `json:"seq"`
	// The first Count events after Position are published, except those at the indexes in Park.
	Count int   `json:"count,omitempty"`
	Park  []int `json:"park,omitempty"`
	// Digest covers the ids of those Count events, to detect a log that replays differently.
	Digest uint64 `json:"digest,omitempty,string"`
	// Stamp is that of the latest Bookmark; 0 if the leader has not written one.
	Stamp int64 `json:"stamp,omitempty"`
	// Gap is why reading has stopped. Storing it keeps the relays stopped even if its traces disappear.
	Gap *cdc.Gap `json:"gap,omitempty"`
}

// ParseCheckpoint decodes a stored checkpoint. It returns nil for nil.
func ParseCheckpoint(stored []byte) (*Checkpoint, error) {
	if stored == nil {
		return nil, nil
	}
	var c Checkpoint
	err := json.Unmarshal(stored, &c)
	if c.Format > checkpointFormat {
		return nil, diagnosis.Conflict.New("log position",
			fmt.Sprintf("has format %d, but this version reads format %d", c.Format, checkpointFormat)).Say("upgrade this relay")
	}
	valid := err == nil && c.Format > 0
	for _, i := range c.Park {
		valid = valid && i >= 0 && i < c.Count
	}
	if !valid {
		return nil, diagnosis.Conflict.New("log position", "the checkpoint in the control topic is corrupt").Wrap(err).
			Say("stop all relays and delete the control topic; parked events that were sent but not yet marked will be sent again\n" +
				"then see what a reset would miss or duplicate: ").Run("postrider source reset --dry-run")
	}
	return &c, nil
}

// Encode returns the stored form, dated now.
func (c *Checkpoint) Encode() []byte {
	c.Format, c.At = checkpointFormat, time.Now().UTC()
	b, _ := json.Marshal(c) // every field encodes
	return b
}

func digest(changes []cdc.Change) (sum uint64) {
	for _, c := range changes {
		sum = 31*sum + event.HashEvent(c.Event.ID)
	}
	return sum
}
