package ops

import (
	"bytes"
	"context"
	"crypto/rand"
	"encoding/hex"
	"encoding/json"
	"errors"
	"strings"
	"unicode/utf8"

	"github.com/postrider/postrider/internal/base/diagnosis"
	"github.com/postrider/postrider/relay/internal/config"
	"github.com/postrider/postrider/relay/internal/event"
	"github.com/postrider/postrider/relay/internal/source/table/sqlstore"
	"github.com/postrider/postrider/relay/internal/store"
	"github.com/postrider/postrider/relay/internal/text/credential"
)

const (
	maxRevealedPayload = 256 << 10
	maxRevealedHeaders = 100
	maxRevealedHeader  = 2 << 10 // bytes of a name or value
)

// ErrNotAudited means that the audit table is missing or not writable.
var ErrNotAudited = errors.New("the access cannot be audited")

// Revealed is a masked payload with its headers. A tombstone has none of Payload, Base64 and Hidden.
type Revealed struct {
	Payload   *string          `json:"payload,omitempty"`
	Base64    []byte           `json:"payload_base64,omitempty"` // if it is not UTF-8
	Hidden    string           `json:"payload_hidden,omitempty"` // why it cannot be shown
	Headers   []RevealedHeader `json:"headers"`
	Malformed string           `json:"malformed,omitempty"` // why headers or payload may be missing
	Truncated bool             `json:"truncated"`
	AuditID   string           `json:"audit_id,omitempty"`
}

// RevealedHeader is a header prepared for display.
type RevealedHeader struct {
	Name  string `json:"name"`
	Value string `json:"value"`
}

// NewRevealed takes the results of MaskPayload or MaskDeadLetter. Masking comes first because it needs the whole document.
func NewRevealed(masked []byte, hidden error) *Revealed {
	r := &Revealed{Headers: []RevealedHeader{}}
	switch {
	case hidden != nil:
		r.Hidden = hidden.Error()
	case masked == nil:
	case utf8.Valid(masked):
		r.Payload = new(strings.ToValidUTF8(r.truncate(string(masked), maxRevealedPayload), ""))
	default:
		r.Base64 = []byte(r.truncate(string(masked), maxRevealedPayload))
	}
	return r
}

// AddHeader adds a header, hiding its value if it is a credential or in record.headers.deny.
func (r *Revealed) AddHeader(cfg *config.Config, name string, value []byte) {
	if len(r.Headers) == maxRevealedHeaders {
		r.Truncated = true
		return
	}
	shown := credential.Display(cfg.Record.Headers.Deny, name, value)
	r.Headers = append(r.Headers, RevealedHeader{r.truncate(name, maxRevealedHeader), r.truncate(shown, maxRevealedHeader)})
}

// Text formats the payload for reading: JSON indented, binary data as a hex dump.
func (r *Revealed) Text() string {
	if r.Payload == nil {
		return hex.Dump(r.Base64)
	}
	// Indentation multiplies the size by the depth, which the number of brackets bounds.
	text := *r.Payload
	brackets := strings.Count(text, "[") + strings.Count(text, "{")
	var indented bytes.Buffer
	if brackets*len(text) > 8*maxRevealedPayload || json.Indent(&indented, []byte(text), "", "  ") != nil {
		return text
	}
	return indented.String()
}

func (r *Revealed) truncate(s string, limit int) string {
	r.Truncated = r.Truncated || len(s) > limit
	return s[:min(len(s), limit)]
}

// RevealEvent returns a row's masked contents, once the access has been audited.
func RevealEvent(ctx context.Context, cfg *config.Config, store store.Outbox, audit Audit, row *event.EventRow) (*Revealed, error) {
	id, err := AuditReveal(ctx, store, audit, auditSelection(event.Filter{}, []event.EventRow{*row}))
	if err != nil {
		return nil, err
	}
	r := MaskedContents(cfg, row)
	r.AuditID = id
	return r, nil
}

// MaskedContents is RevealEvent without the audit entry, which only postrider dev may omit.
func MaskedContents(cfg *config.Config, row *event.EventRow) *Revealed {
	r := NewRevealed(MaskPayload(cfg, &row.Event))
	if row.Malformed != nil {
		r.Malformed = row.Malformed.Error()
	}
	for _, h := range row.Headers {
		r.AddHeader(cfg, h.Name, h.Value)
	}
	return r
}

// AuditReveal records that a payload is about to be shown, and returns the entry's id. After an error nothing may
// be shown. Unlike a repair, a reveal leaves no other evidence, so it is refused without the audit table.
func AuditReveal(ctx context.Context, store store.Outbox, audit Audit, what AuditSelection) (string, error) {
	selection, err := json.Marshal(what)
	if err != nil {
		return "", err
	}
	entry := sqlstore.AuditEntry{ID: rand.Text(), Actor: audit.Actor, Action: "reveal", Table: audit.Table, Selection: selection, Reason: audit.Reason}
	table := store.Queue().SQL().AuditLog(audit.Table)
	if err = table.Insert(ctx, &entry); err == nil {
		err = table.Update(ctx, entry.ID, 1, "completed")
	}
	if setup := diagnosis.As(err); setup != nil {
		return "", diagnosis.Conflict.New("payload",
			"not shown, because the access cannot be audited: "+setup.Thing+": "+setup.Reason).Wrap(ErrNotAudited).Then(setup.Fix)
	}
	return entry.ID, err
}
