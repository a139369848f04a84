package deadletters

import (
	"cmp"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/postrider/postrider/inbox/consumer"
)

// headerCode is of the relay's own letters, which have no group; the other headers are the consumer's.
const headerCode = "postrider_dead_code"

const headerWithheld = "postrider_dead_withheld"

// headerUnconverted marks a relay's copy that differs from the record of its event.
const headerUnconverted = "postrider_dead_unconverted"

// Headers of an audit record, which has neither key nor value.
const (
	headerAction    = "postrider_dead_action" // a State
	headerActionOf  = "postrider_dead_action_of"
	headerActionBy  = "postrider_dead_action_by"
	headerActionAt  = "postrider_dead_action_at"
	headerActionWhy = "postrider_dead_action_reason"
)

const (
	deadPrefix   = "postrider_dead_"
	replayPrefix = "postrider_replay_"
)

// Position is where a letter stands in the dead-letter topic.
type Position struct {
	Partition int32
	Offset    int64
}

// String is PARTITION:OFFSET, as commands take it.
func (p Position) String() string { return fmt.Sprintf("%d:%d", p.Partition, p.Offset) }

func (p Position) compare(q Position) int {
	return cmp.Or(cmp.Compare(p.Partition, q.Partition), cmp.Compare(p.Offset, q.Offset))
}

var positionText = regexp.MustCompile(`^([0-9]{1,9}):([0-9]{1,18})$`)

// parsePosition reads what String writes.
func parsePosition(text string) (Position, bool) {
	m := positionText.FindStringSubmatch(text)
	if m == nil {
		return Position{}, false
	}
	partition, _ := strconv.ParseInt(m[1], 10, 32)
	offset, _ := strconv.ParseInt(m[2], 10, 64)
	return Position{int32(partition), offset}, true
}

// State says what became of a letter.
type State string

// The states.
const (
	Open      State = "open"
	Replayed  State = "replayed"
	Discarded State = "discarded"
)

// Letter is a dead event without its payload.
type Letter struct {
	Position  Position
	Time      time.Time // when it was written, as the topic has it
	Expires   time.Time // the earliest time at which retention may delete it; zero: never, or unknown
	EventID   string    // empty when no header tells
	Type      string
	Key       []byte // nil: none
	Size      int    // bytes of the payload
	Tombstone bool   // no payload at all
	Withheld  bool   // the relay left out a payload that it could not protect; the record cannot be replayed

	Group           string // the consumer group that gave it up; empty: the relay did
	Topic           string // where the event was read, or should have gone
	OriginPartition int32  // of Topic; -1 when it is not told
	OriginOffset    int64
	Class           string
	Code            string // the relay's letters: the broker's error
	Reason          string
	Attempts        int
	First, Last     time.Time // of the attempts; zero when not told

	State State
	By    string // who replayed or discarded it
	At    time.Time
	Why   string // their reason, if they gave one

	Facts Facts
}

// read decodes a record. Of a header that is there twice the last counts. Strings are copies, so that the record's
// buffer can go.
func read(r *kgo.Record) Letter {
	h := headers(r)
	l := Letter{
		Position: Position{r.Partition, r.Offset}, Time: r.Timestamp.UTC(), Size: len(r.Value), Tombstone: r.Value == nil,
		EventID: first(h, consumer.HeaderEventID, "event_id", "id", "ce_id"), Type: first(h, "event_type", "ce_type", "eventType"),
		Group: h[consumer.HeaderGroup], Topic: h[consumer.HeaderTopic], Class: h[consumer.HeaderClass], Code: h[headerCode], Reason: h[consumer.HeaderReason],
		OriginPartition: -1, OriginOffset: -1, State: Open, Withheld: h[headerWithheld] != "" && len(r.Value) == 0,
	}
	if r.Key != nil {
		l.Key = append([]byte{}, r.Key...)
	}
	partition, err := strconv.ParseInt(h[consumer.HeaderPartition], 10, 32)
	offset, err2 := strconv.ParseInt(h[consumer.HeaderOffset], 10, 64)
	if err == nil && err2 == nil && partition >= 0 && offset >= 0 {
		l.OriginPartition, l.OriginOffset = int32(partition), offset
	}
	l.Attempts, err = strconv.Atoi(h[consumer.HeaderAttempts])
	other := l.Group != "" && !FromGoConsumer(r)
	l.Facts = Facts{OtherClient: other, TooOld: other && IsTooOld(l.Reason), NoAttempts: err != nil,
		Skipped: !other && IsSkipped(r)}
	l.First, l.Last = moment(h[consumer.HeaderFirst]), moment(h[consumer.HeaderLast])
	return l
}

func headers(r *kgo.Record) map[string]string {
	h := make(map[string]string, len(r.Headers))
	for _, x := range r.Headers {
		h[x.Key] = string(x.Value)
	}
	return h
}

func first(h map[string]string, names ...string) string {
	for _, name := range names {
		if h[name] != "" {
			return h[name]
		}
	}
	return ""
}

func moment(text string) time.Time {
	t, _ := time.Parse(time.RFC3339Nano, text)
	return t.UTC()
}

// audit is what an audit record says.
type audit struct {
	of    Position
	state State
	by    string
	at    time.Time
	why   string
}

// dead says whether a record is a letter: it has a class, as each that a consumer or the relay gave up. What else stands in
// the topic is left alone, so that nothing is written about the records of a topic that was named by mistake. A replayed
// event keeps the headers that say where it first stood.
func dead(r *kgo.Record) bool {
	return slices.ContainsFunc(r.Headers, func(h kgo.RecordHeader) bool { return h.Key == consumer.HeaderClass })
}

// readAudit says whether a record is one.
func readAudit(r *kgo.Record) (audit, bool) {
	if r.Key != nil || r.Value != nil {
		return audit{}, false
	}
	h := headers(r)
	a := audit{state: State(h[headerAction]), by: h[headerActionBy], at: moment(h[headerActionAt]), why: h[headerActionWhy]}
	of, ok := parsePosition(h[headerActionOf])
	a.of = of
	return a, ok && of.Partition == r.Partition && (a.state == Replayed || a.state == Discarded)
}

// auditRecord notes beside a letter what became of it.
func auditRecord(topic string, a audit) *kgo.Record {
	r := &kgo.Record{Topic: topic, Partition: a.of.Partition, Headers: []kgo.RecordHeader{
		{Key: headerAction, Value: []byte(a.state)},
		{Key: headerActionOf, Value: []byte(a.of.String())},
		{Key: headerActionBy, Value: []byte(a.by)},
		{Key: headerActionAt, Value: []byte(a.at.UTC().Format(time.RFC3339Nano))},
	}}
	if a.why != "" {
		r.Headers = append(r.Headers, kgo.RecordHeader{Key: headerActionWhy, Value: fmt.Appendf(nil, "%.500s", a.why)})
	}
	return r
}

// ofOrigin are a letter's headers that its event keeps when it goes to the group again.
var ofOrigin = []string{consumer.HeaderGroup, consumer.HeaderTopic, consumer.HeaderPartition, consumer.HeaderOffset, consumer.HeaderEventID}

// replayRecord is the event of a letter as it goes to a topic again: key, payload and headers as they were. For a group's
// consumers it says where the event first stood and which id they know it by. One that says "discard" has a payload only if no
// header tells that id.
func replayRecord(letter *kgo.Record, to string, a audit) *kgo.Record {
	r := &kgo.Record{Topic: to, Key: letter.Key, Value: letter.Value}
	ofGroup := first(headers(letter), consumer.HeaderGroup) != ""
	for _, h := range letter.Headers {
		if ofGroup && slices.Contains(ofOrigin, h.Key) || !strings.HasPrefix(h.Key, deadPrefix) && !strings.HasPrefix(h.Key, replayPrefix) {
			r.Headers = append(r.Headers, h)
		}
	}
	r.Headers = append(r.Headers, missingOriginTime(letter)...)
	of := fmt.Sprintf("%s-%d-%d", letter.Topic, letter.Partition, letter.Offset)
	r.Headers = append(r.Headers,
		kgo.RecordHeader{Key: consumer.HeaderReplayBy, Value: []byte(a.by)},
		kgo.RecordHeader{Key: consumer.HeaderReplayAt, Value: []byte(a.at.UTC().Format(time.RFC3339Nano))},
		kgo.RecordHeader{Key: consumer.HeaderReplayOf, Value: []byte(of)})
	if a.state == Discarded {
		r.Headers = append(r.Headers, kgo.RecordHeader{Key: consumer.HeaderReplayDiscard, Value: []byte("1")})
		if first(headers(letter), consumer.HeaderEventID) != "" {
			r.Value = nil
		}
	}
	return r
}
