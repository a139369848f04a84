package ops

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"net/url"
	"slices"
	"strconv"
	"strings"

	"github.com/postrider/postrider/inbox/consumer"
	"github.com/postrider/postrider/relay/internal/ops/deadletters"
)

// DeadLetterClasses are the failure classes of consumers' records; the relay's own have others.
var DeadLetterClasses = []string{string(consumer.ClassPermanent), string(consumer.ClassRetriable), string(consumer.ClassPanic),
	string(consumer.ClassUndecodable), string(consumer.ClassNoID), string(consumer.ClassBehind)}

// DeadLetter is the public JSON form of a dead-letter record, without payload and headers.
type DeadLetter struct {
	Letter    string  `json:"letter"` // PARTITION:OFFSET in the dead-letter topic
	EventID   *string `json:"event_id"`
	EventType *string `json:"event_type"`
	Key       *string `json:"message_key"`
	Group     *string `json:"group"`
	Topic     *string `json:"topic"`
	Partition *int32  `json:"partition"`
	Offset    *int64  `json:"offset"`
	Class     string  `json:"class"`
	Code      *string `json:"code,omitempty"`
	Reason    *string `json:"reason"`
	Attempts  int     `json:"attempts"`
	First     *string `json:"first_attempt_at"`
	Last      *string `json:"last_attempt_at"`
	Written   *string `json:"written_at"`
	Expires   *string `json:"expires_at"`
	Bytes     int     `json:"payload_bytes"`
	Tombstone bool    `json:"tombstone"`
	Withheld  bool    `json:"withheld,omitempty"`
	State     string  `json:"state"`
	By        *string `json:"closed_by,omitempty"`
	At        *string `json:"closed_at,omitempty"`
	Why       *string `json:"closed_reason,omitempty"`

	AttemptsUnknown bool `json:"attempts_unknown,omitempty"`
	OtherClient     bool `json:"other_client,omitempty"` // A consumer other than Postrider's wrote it.
	TooOld          bool `json:"-"`                      // That client found it older than its inbox's horizon.
	Skipped         bool `json:"-"`                      // It was written under the policy Skip.
}

// DeadLetterOf converts a record to its JSON form.
func DeadLetterOf(l *deadletters.Letter) DeadLetter {
	d := DeadLetter{
		Letter: l.Position.String(), EventID: NullString(l.EventID), EventType: NullString(l.Type), Group: NullString(l.Group), Topic: NullString(l.Topic),
		Class: l.Class, Code: NullString(l.Code), Reason: NullString(l.Reason), Attempts: l.Attempts, First: NullTime(l.First), Last: NullTime(l.Last),
		Written: NullTime(l.Time), Expires: NullTime(l.Expires), Bytes: l.Size, Tombstone: l.Tombstone, Withheld: l.Withheld, State: string(l.State), By: NullString(l.By), At: NullTime(l.At), Why: NullString(l.Why),
	}
	facts := l.Facts
	d.AttemptsUnknown, d.OtherClient, d.TooOld, d.Skipped = facts.NoAttempts, facts.OtherClient, facts.TooOld, facts.Skipped
	if l.Key != nil {
		key := string(l.Key)
		d.Key = &key
	}
	if l.OriginOffset >= 0 {
		d.Partition, d.Offset = &l.OriginPartition, &l.OriginOffset
	}
	return d
}

// DeadLetterCause returns the reason to show for a record. That of a follower is put in the past, since the event before
// it may have been replayed or discarded.
func DeadLetterCause(class, reason string) string {
	if class == string(consumer.ClassBehind) {
		return "it was set aside behind an earlier event of its key"
	}
	return reason
}

// Cause is DeadLetterCause.
func (d DeadLetter) Cause() string { return DeadLetterCause(d.Class, *cmp.Or(d.Reason, new(""))) }

// DeadLettersOf converts records to their JSON form.
func DeadLettersOf(letters []deadletters.Letter) []DeadLetter {
	docs := make([]DeadLetter, len(letters))
	for i := range letters {
		docs[i] = DeadLetterOf(&letters[i])
	}
	return docs
}

// ParseDeadLetterFilter is ParseFilter for dead-letter records. The parameters are named as the command's flags.
func ParseDeadLetterFilter(query url.Values, ignore ...string) (deadletters.Filter, error) {
	known := append([]string{"id", "group", "type", "key", "origin", "class", "error"}, ignore...)
	f := deadletters.Filter{Group: query.Get("group"), Type: query.Get("type"), Key: query.Get("key"), Topic: query.Get("origin"),
		Class: strings.ToLower(query.Get("class")), Error: query.Get("error")}
	for _, name := range slices.Sorted(maps.Keys(query)) {
		if !slices.Contains(known, name) {
			return f, badFilter(strconv.Quote(name), "is unknown", "use "+strings.Join(known, ", "))
		}
		if len(query[name]) > 1 && name != "id" {
			return f, badFilter(name, "is given more than once", "only id can be repeated")
		}
	}
	for _, id := range query["id"] {
		if id != "" {
			f.IDs = append(f.IDs, strings.TrimSpace(id))
		}
	}
	if f.Class != "" && !slices.Contains(DeadLetterClasses, f.Class) {
		return f, badFilter("class", "has the unknown value "+strconv.Quote(f.Class), "use "+strings.Join(DeadLetterClasses, ", "))
	}
	return f, nil
}

// NameKeys quotes the first few keys for a message.
func NameKeys(keys []string) string { return quoteFirst(keys, 10) }

func quoteFirst(names []string, most int) string {
	var quoted []string
	for _, name := range names[:min(len(names), most)] {
		quoted = append(quoted, fmt.Sprintf("%.80q", name))
	}
	if len(names) > most {
		quoted = append(quoted, fmt.Sprintf("… (+%d)", len(names)-most))
	}
	return strings.Join(quoted, ", ")
}

// Chain links an open record to the others of its key.
type Chain struct {
	BlockedBy *DeadLetter `json:"blocked_by,omitempty"` // the key's first open record
	Blocks    int         `json:"blocks,omitempty"`     // later open records
}

// overtaken reports whether the key's events after first reached the handler, as they do under Skip. Records of older
// consumers do not name that policy, so their classes must show it.
func overtaken(first *deadletters.Letter, open []deadletters.Letter) bool {
	handled := []consumer.Class{consumer.ClassPermanent, consumer.ClassRetriable, consumer.ClassPanic}
	return !slices.ContainsFunc(open, func(l deadletters.Letter) bool {
		return l.OriginOffset > first.OriginOffset && !l.Facts.Skipped && !slices.Contains(handled, consumer.Class(l.Class))
	})
}

// ChainOf reads the topic again.
func ChainOf(ctx context.Context, topic *deadletters.Topic, l *deadletters.Letter) (c Chain, err error) {
	if l.State != deadletters.Open || l.Group == "" || len(l.Key) == 0 || l.Facts.OtherClient {
		return c, nil
	}
	open, _, err := topic.List(ctx, deadletters.Filter{Group: l.Group, Topic: l.Topic, Key: string(l.Key)}, deadLetterWindow)
	first := l
	for i := range open {
		if open[i].OriginOffset > l.OriginOffset {
			c.Blocks++
		} else if open[i].OriginOffset < first.OriginOffset {
			first = &open[i]
		}
	}
	if overtaken(first, open) {
		return Chain{}, err
	}
	if first != l {
		c.BlockedBy = new(DeadLetterOf(first))
	}
	return c, err
}
