package ops

import (
	"cmp"
	"context"
	"maps"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/postrider/postrider/relay/internal/event"
	"github.com/postrider/postrider/relay/internal/source/table/sqlstore"
	"github.com/postrider/postrider/relay/internal/store"
	"github.com/postrider/postrider/relay/internal/text/redirect"
)

const (
	failureSample = 1000 // rows read from each end
	maxCauses     = 50
	maxExamples   = 3
)

// Cause is a group of failed and dead events with the same kind of error.
type Cause struct {
	// Match, as event.Filter.Error, selects the group among failed and dead events.
	// It is empty for events without an error, which no filter selects.
	Match    string      `json:"match,omitempty"`
	Code     string      `json:"code,omitempty"` // empty if another program wrote the error
	Topic    string      `json:"topic,omitempty"`
	Message  string      `json:"message"` // of the oldest event
	Remedy   string      `json:"remedy,omitempty"`
	Failed   event.Count `json:"failed"`
	Dead     event.Count `json:"dead"`
	Examples []Event     `json:"examples"` // the oldest events
}

// SuggestsRedirect reports whether the remedy is a retry to another topic.
func (c Cause) SuggestsRedirect() bool { return strings.Contains(c.Remedy, "--to-topic") }

// Failures describes the failed and dead events, from a bounded sample of them.
type Failures struct {
	Causes         []Cause      `json:"causes"` // largest first
	CausesComplete bool         `json:"causes_complete"`
	Keys           []BlockedKey `json:"blocked_keys"` // most waiting events first
	KeysComplete   bool         `json:"blocked_keys_complete"`
}

var failedOrDead = event.Filter{States: []event.State{event.StateFailed, event.StateDead}, Limit: failureSample}

// ReadFailures groups failed and dead events by cause and finds the keys that they block.
func ReadFailures(ctx context.Context, store store.Outbox) (f Failures, err error) {
	table := store.Queue().SQL() // shared, because it caches where the backlog starts
	oldest, err := table.List(ctx, failedOrDead)
	if err != nil {
		return f, err
	}
	if f.Causes, f.CausesComplete, err = failureCauses(ctx, table, oldest); err != nil {
		return f, err
	}
	f.Keys, f.KeysComplete, err = blockedKeys(ctx, table, oldest)
	return f, err
}

// failureCauses adds the newest rows to the oldest, so that one large incident does not hide the next.
func failureCauses(ctx context.Context, table *sqlstore.Admin, rows []event.EventRow) (causes []Cause, complete bool, err error) {
	if complete = len(rows) < failureSample; !complete {
		newest, err := table.Newest(ctx, failedOrDead)
		if err != nil {
			return nil, false, err
		}
		seen := map[event.RowID]bool{}
		for i := range rows {
			seen[rows[i].Row] = true
		}
		newest = slices.DeleteFunc(newest, func(r event.EventRow) bool { return seen[r.Row] })
		slices.Reverse(newest)
		rows, complete = append(rows, newest...), len(newest) < failureSample
	}
	causes = groupByCause(rows, complete)
	return causes[:min(len(causes), maxCauses)], complete && len(causes) <= maxCauses, nil
}

// groupByCause counts rows the way the filter selects them, by substring. A group therefore absorbs those whose
// match contains its own.
func groupByCause(rows []event.EventRow, exact bool) []Cause {
	found := map[string]Cause{}
	for i := range slices.Backward(rows) {
		c := parseCause(rows[i].LastError)
		found[c.Match] = c
	}
	causes := []Cause{}
	for _, match := range slices.SortedFunc(maps.Keys(found), func(a, b string) int { return len(a) - len(b) }) {
		if slices.ContainsFunc(causes, func(c Cause) bool { return c.includes(match) }) {
			continue
		}
		c := found[match]
		c.Failed.Exact, c.Dead.Exact = exact, exact
		for i := range rows {
			if c.includes(rows[i].LastError) {
				c.add(&rows[i])
			}
		}
		causes = append(causes, c)
	}
	slices.SortFunc(causes, func(a, b Cause) int {
		return cmp.Or(cmp.Compare(b.Dead.Value+b.Failed.Value, a.Dead.Value+a.Failed.Value), cmp.Compare(a.Match, b.Match))
	})
	return causes
}

func (c *Cause) includes(lastError string) bool {
	if c.Match == "" {
		return !foreignError.MatchString(lastError)
	}
	return strings.Contains(lastError, c.Match)
}

func (c *Cause) add(row *event.EventRow) {
	if row.State == event.StateDead {
		c.Dead.Value++
	} else {
		c.Failed.Value++
	}
	if parseCause(row.LastError).Topic != c.Topic { // the client's size limit spans topics
		c.Topic = ""
	}
	if len(c.Examples) < maxExamples {
		c.Examples = append(c.Examples, EventOf(row))
	}
}

var (
	// relayError matches the start of event.Failure.Error. An invalid topic is quoted.
	relayError = regexp.MustCompile(`^(\[[a-z]+\] ([A-Z0-9_]+):)(?: topic ([\w.-]+):| topic ("(?:[^"\\]|\\.)*"))?`)
	// sizeLimit matches what tells the size limits apart. It follows the record's size, so the topic is taken from the remedy.
	sizeLimit = regexp.MustCompile(`^ record is \d+ bytes, (client limit \d+ \([^()]+\)|topic limit [ -~]+? --entity-name '[\w.-]+')`)
	// foreignError matches the first line of another program's error, up to where ids and sizes make it unique.
	// It leaves out NUL and invalid UTF-8, which a filter cannot hold.
	foreignError = regexp.MustCompile(`[^\pZ\p{Cc}\x{FFFD}][^\p{Cc}\x{FFFD}]{0,19}[^\p{Cc}\x{FFFD}0-9]{0,180}`)
)

func parseCause(lastError string) Cause {
	text := afterRedirect(strings.TrimSpace(lastError))
	m := relayError.FindStringSubmatch(text)
	if m == nil {
		return Cause{Match: strings.TrimSpace(foreignError.FindString(text)), Message: text}
	}
	c := Cause{Match: m[0], Code: m[2], Topic: m[3]}
	if m[4] != "" {
		c.Topic, _ = strconv.Unquote(m[4])
	}
	if limit := sizeLimit.FindStringSubmatch(text[len(m[0]):]); limit != nil {
		c.Match = limit[1]
	}
	c.Message, c.Remedy = cutHint(strings.TrimSpace(text[len(m[1]):]))
	return c
}

// afterRedirect drops the note that precedes a relay's error if an operator has redirected the event.
func afterRedirect(lastError string) string {
	if rest, ok := strings.CutPrefix(lastError, redirect.With("", redirect.Topic(lastError))); ok && relayError.MatchString(rest) {
		return rest
	}
	return lastError
}

// WithoutRemedy returns a stored error without the remedy that a relay has appended.
func WithoutRemedy(lastError string) string {
	if relayError.MatchString(afterRedirect(lastError)) {
		lastError, _ = cutHint(lastError)
	}
	return lastError
}

// cutHint splits "text (hint)". Both parts may contain parentheses; a single word in them is not a hint.
func cutHint(s string) (text, hint string) {
	depth := 0
	for i := len(s) - 1; i > 0; i-- {
		switch s[i] {
		case ')':
			depth++
		case '(':
			depth--
		}
		if depth > 0 {
			continue
		}
		if s[i-1] == ' ' && strings.Contains(s[i:], " ") {
			return s[:i-1], s[i+1 : len(s)-1]
		}
		break
	}
	return s, ""
}
