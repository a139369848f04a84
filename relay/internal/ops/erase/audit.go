package erase

import (
	"context"
	"encoding/json"
	"slices"
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/postrider/postrider/internal/base/diagnosis"
	"github.com/postrider/postrider/relay/internal/ops"
)

// placeholder replaces the key in the audit table.
const placeholder = "(erased)"

// amendAudit takes the key out of the entries that have selected its events, and returns their number.
func (e *eraser) amendAudit(ctx context.Context, dryRun bool) (amended int, err error) {
	const page = 20 // An entry can have megabytes of event ids.
	log := e.outbox.Queue().SQL().AuditLog(e.Audit.Table)
	key := string([]rune(e.Key)) // JSON has replaced any invalid UTF-8.
	log.EventID = key
	for after := ""; key != placeholder; {
		entries, err := log.List(ctx, after, page)
		if problem := diagnosis.As(err); problem != nil { // The table is optional.
			if problem.Kind == diagnosis.Permission && dryRun {
				e.Warn("earlier audit entries may have the key: " + err.Error())
			}
			return amended, nil
		}
		for _, entry := range entries {
			var s ops.AuditSelection
			if after = entry.ID; entry.Table != e.Audit.Table || json.Unmarshal(entry.Selection, &s) != nil {
				continue
			}
			listed := slices.Index(s.Keys, key)
			if listed < 0 && s.Filters["key"] != key {
				continue
			}
			if of := s.Filters["aggregate_type"]; of != "" && e.AggregateType != "" && of != e.AggregateType {
				continue
			}
			if entry.Reason = withoutKey(entry.Reason, key); listed >= 0 {
				s.Keys[listed] = placeholder
			}
			if s.Filters["key"] == key {
				s.Filters["key"] = placeholder
			}
			if entry.Selection, err = json.Marshal(s); err == nil && !dryRun {
				err = log.Amend(ctx, &entry)
			}
			if err != nil {
				return amended, err
			}
			amended++
		}
		if len(entries) < page {
			return amended, err
		}
	}
	return 0, nil
}

// withoutKey replaces the key in a reason, except as part of a longer word or number.
func withoutKey(text, key string) string {
	inWord := func(r rune, _ int) bool { return unicode.IsLetter(r) || unicode.IsDigit(r) }
	var out strings.Builder
	for i := 0; i < len(text); {
		if rest, found := strings.CutPrefix(text[i:], key); found && !inWord(utf8.DecodeLastRuneInString(text[:i])) && !inWord(utf8.DecodeRuneInString(rest)) {
			out.WriteString(placeholder)
			i += len(key)
		} else {
			out.WriteByte(text[i])
			i++
		}
	}
	return out.String()
}
