package verify

import (
	"bytes"
	"fmt"
	"slices"
	"strconv"
	"time"

	"github.com/postrider/postrider/relay/internal/text/credential"
)

// Difference is the first place at which two records differ. Its texts are printable excerpts.
type Difference struct {
	EventID   string    `json:"event_id"`
	Record    *Position `json:"record"` // nil if Postrider would reject the event
	Part      string    `json:"part"`
	Byte      *int      `json:"byte"` // within a key, value or header, from 0
	Published string    `json:"published"`
	Postrider string    `json:"postrider"`
}

// difference returns nil for identical records.
func (c *Checker) difference(x *candidate) *Difference {
	theirs, ours := x.published, &x.record
	d := &Difference{EventID: x.eventID, Record: &Position{theirs.Topic, theirs.Partition, theirs.Offset}}
	value, secret := ours.Value, len(c.cfg.Protect.Rules) > 0 || x.withCredentials != nil
	if slices.ContainsFunc(x.withCredentials, func(v []byte) bool { return bytes.Equal(theirs.Value, v) }) {
		value = theirs.Value
	}
	if d.inBytes("key", theirs.Key, ours.Key, false) || d.inBytes("value", theirs.Value, value, secret) {
		return d
	}
	names := [2][]string{{}, {}}
	for _, h := range theirs.Headers {
		names[0] = append(names[0], h.Key)
	}
	for _, h := range ours.Headers {
		names[1] = append(names[1], h.Name)
	}
	if d.inText("header names", fmt.Sprintf("%.100q", names[0]), fmt.Sprintf("%.100q", names[1])) {
		return d
	}
	for i, h := range ours.Headers {
		if d.inBytes("header "+strconv.Quote(h.Name), theirs.Headers[i].Value, h.Value, credential.Is(h.Name) || credential.Match(c.cfg.Record.Headers.Deny, h.Name)) {
			return d
		}
	}
	partition := theirs.Partition
	if t := c.topics[ours.Topic]; ours.Partition != nil {
		partition = *ours.Partition
	} else if ours.Key != nil {
		partition = t.partitionOf(ours.Key)
	}
	if d.inText("partition", fmt.Sprint(theirs.Partition), fmt.Sprint(partition)) {
		return d
	}
	// The time of publishing cannot match. It stands in for NULL, in the local zone, and brokers may replace a timestamp with it.
	stored := !ours.Timestamp.IsZero() && ours.Timestamp.Location() == time.UTC && theirs.Attrs.TimestampType() == 0
	if stored && d.inText("timestamp", theirs.Timestamp.UTC().Format(time.RFC3339Nano), ours.Timestamp.Format(time.RFC3339Nano)) {
		return d
	}
	return nil
}

func (d *Difference) inText(part, published, postrider string) bool {
	d.Part, d.Published, d.Postrider = part, published, postrider
	return published != postrider
}

func (d *Difference) inBytes(part string, published, postrider []byte, secret bool) bool {
	if bytes.Equal(published, postrider) && (published == nil) == (postrider == nil) {
		return false
	}
	at := 0
	for at < min(len(published), len(postrider)) && published[at] == postrider[at] {
		at++
	}
	d.Part, d.Byte, d.Published, d.Postrider = part, &at, excerpt(published, at, secret), excerpt(postrider, at, secret)
	return true
}

func excerpt(b []byte, at int, secret bool) string {
	const before, after = 30, 50
	switch {
	case b == nil:
		return "null"
	case secret:
		return fmt.Sprintf("%d protected bytes", len(b))
	}
	from, to := max(0, at-before), min(len(b), at+after)
	text := fmt.Sprintf("%#q", b[from:to])
	if from > 0 {
		text = "…" + text
	}
	if to < len(b) {
		text += "…"
	}
	return text
}
