package cdc

import (
	"strings"
	"time"

	"github.com/postrider/postrider/relay/internal/source/table/mapping"
)

// SentTime is what a row held when it was inserted, in the column that marks it as sent.
type SentTime int

// The kinds of SentTime.
const (
	SentUnset   SentTime = iota // also if no such column is mapped
	SentCurrent                 // about the time of the insert, which some applications write to every row
	SentEarlier                 // as in an import of history
)

// maxZoneOffset exceeds the error of a time that is read in the wrong zone.
const maxZoneOffset = 15 * time.Hour

// SentTimeOf reads the text of a mapping.Log.SentTime. As in polling, it is unset if it is what some writers store
// instead of NULL: an empty text, a number up to 0, or a time up to 1970.
func SentTimeOf(text string, inserted time.Time) SentTime {
	early := len(text) > 4 && text[4] == '-' && text[:4] <= "1970"
	if strings.Trim(text, "0.") == "" || text[0] == '-' || early {
		return SentUnset
	}
	at, _ := mapping.ParseTime(text)
	if day, err := time.Parse(time.DateOnly, text[:min(len(text), len(time.DateOnly))]); at.IsZero() && err == nil {
		at = day.AddDate(0, 0, 1)
	}
	if !at.IsZero() && inserted.Sub(at) > maxZoneOffset {
		return SentEarlier
	}
	return SentCurrent
}
