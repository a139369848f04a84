package progress

import (
	"encoding/base64"
	"encoding/json"
	"fmt"

	"github.com/postrider/postrider/relay/internal/event"
	"github.com/postrider/postrider/relay/internal/source/lineage"
)

// Format is the newest format of Metadata that this release reads. A field that older relays can ignore needs no new one.
const Format = 1

// Sizes in bytes.
const (
	// MaxMetadata stays below the brokers' default offset.metadata.max.bytes of 4096.
	MaxMetadata = 3584
	// MaxInline bounds one transaction's Inline list for a lane, before base64.
	MaxInline = 1024
)

// Metadata is stored with a lane's committed offset. The offset itself is that of the lane's oldest progress record whose
// rows may be unmarked.
type Metadata struct {
	Format int `json:"format"` // 0 if there is no metadata
	lineage.Binding
	Run    string `json:"run"`              // the owner's process
	Member string `json:"member,omitempty"` // its member id, if it has a group.instance.id
	Flows  int    `json:"flows,omitempty"`  // 0 if it uses no transactions
	Low    string `json:"low,omitempty"`    // the low watermark, below which all rows are settled
	At     int64  `json:"at,omitempty"`     // the last transaction, in Unix milliseconds by the relay's clock
	Facts  string `json:"facts,omitempty"`  // a digest of the protected fields that it knows of; empty if its release keeps no facts

	Unmarked Unmarked `json:"unmarked,omitzero"`
	Inline   []Inline `json:"sent,omitempty"`

	parseErr error
}

// Unmarked sums up the lane's UnmarkedRecords, for postrider status.
type Unmarked struct {
	Events int         `json:"events"`
	Oldest event.RowID `json:"oldest"`
}

// Inline is the progress of a small transaction. It saves that transaction a round trip, and readers of committed records
// a wait. Each later commit for the lane repeats it until its rows are marked.
type Inline struct {
	Number uint64 `json:"n"` // of the transaction, within the Run
	Rows   string `json:"l"` // from EncodeInline
}

// EncodeInline is Encode in base64.
func EncodeInline(rows []event.SentRow) string {
	return base64.RawStdEncoding.EncodeToString(Encode(rows))
}

// ParseMetadata never fails. If the text is damaged, Rows says so.
func ParseMetadata(text string) (m Metadata) {
	if text != "" {
		m.parseErr = json.Unmarshal([]byte(text), &m)
	}
	return m
}

// Encode returns the text to store.
func (m Metadata) Encode() string {
	text, _ := json.Marshal(m) // Every field encodes.
	return string(text)
}

// Rows decodes the inline progress.
func (m Metadata) Rows() (rows []event.SentRow, err error) {
	if m.parseErr != nil {
		return nil, fmt.Errorf("%w: %w", ErrCorrupt, m.parseErr)
	}
	for _, list := range m.Inline {
		value, err := base64.RawStdEncoding.DecodeString(list.Rows)
		if err != nil {
			return nil, fmt.Errorf("%w: %w", ErrCorrupt, err)
		}
		listed, err := Decode(value)
		if err != nil {
			return nil, err
		}
		rows = append(rows, listed...)
	}
	return rows, nil
}
