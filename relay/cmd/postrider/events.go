package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/spf13/cobra"

	"github.com/postrider/postrider/internal/base/diagnosis"
	"github.com/postrider/postrider/internal/base/shellquote"
	"github.com/postrider/postrider/relay/internal/event"
	"github.com/postrider/postrider/relay/internal/ops"
	"github.com/postrider/postrider/relay/internal/store"
	"github.com/postrider/postrider/relay/internal/text/advice"
	"github.com/postrider/postrider/relay/internal/text/credential"
	"github.com/postrider/postrider/relay/internal/text/duration"
)

func eventsCommand(c *cli) *cobra.Command {
	cmd := &cobra.Command{
		Use:     "events",
		Short:   "List, show, retry, discard, replay and erase events",
		Example: "  postrider events list --status DEAD\n  postrider events retry --status DEAD --error MESSAGE_TOO_LARGE",
	}
	cmd.AddCommand(eventsListCommand(c), eventsShowCommand(c), eventsRetryCommand(c), eventsDiscardCommand(c), eventsReplayCommand(c), eventsEraseCommand(c), eventsAuditCommand(c))
	return cmd
}

// eventFlags are the filters that the verbs share.
type eventFlags struct {
	status []string
	filter event.Filter
	after  string
}

func (f *eventFlags) register(cmd *cobra.Command, limit int) {
	fl := cmd.Flags()
	fl.StringSliceVar(&f.status, "status", nil, "filter by state: "+ops.FilterStateNames)
	fl.StringVar(&f.filter.Type, "type", "", "filter by event type")
	fl.StringVar(&f.filter.AggregateType, "aggregate-type", "", "filter by aggregate type")
	fl.StringVar(&f.filter.Key, "key", "", "filter by message key, or aggregate id if there is no key")
	fl.StringVar(&f.filter.Topic, "topic", "", "filter by the topic column")
	registerPeriod(cmd, &f.filter.Period)
	fl.StringVar(&f.filter.Error, "error", "", "filter by text in the last error")
	fl.IntVar(&f.filter.Limit, "limit", limit, "maximum number of events")
}

// timeFlag refuses an empty value. From a script's unset variable, that would select events of any time.
type timeFlag struct{ *duration.Bound }

func (f timeFlag) Set(text string) error {
	if strings.TrimSpace(text) == "" {
		return errors.New("is empty")
	}
	return f.Bound.Set(text)
}

func registerPeriod(cmd *cobra.Command, p *event.Period) {
	cmd.Flags().Var(timeFlag{&p.Since}, "since", "select events created or published from this time on, or within an age such as 7d")
	cmd.Flags().Var(timeFlag{&p.Until}, "until", "select events created before this time or age")
}

// read checks the flags; ids are the command's arguments.
func (f *eventFlags) read(ids []string) (event.Filter, error) {
	out := f.filter
	out.EventIDs, out.After = ids, event.RowID(f.after)
	for _, word := range f.status {
		state := event.State(strings.ToUpper(strings.TrimSpace(word)))
		if !slices.Contains(ops.FilterStates, state) {
			return out, diagnosis.Usage.New("--status "+word, "unknown state").Say("use " + ops.FilterStateNames)
		}
		out.States = append(out.States, state)
	}
	if out.Limit < 1 {
		return out, diagnosis.Usage.New("--limit", "must be at least 1")
	}
	if out.Period.Since.Time.After(time.Now()) {
		return out, errFutureSince
	}
	return out, nil
}

var errFutureSince = diagnosis.Usage.New("--since", "is in the future").Say("a time without a zone is in UTC")

// selective says whether anything narrows the choice.
func (f *eventFlags) selective(ids []string) bool {
	return len(ids) > 0 || len(f.status) > 0 || ops.Selective(f.filter)
}

// slowFilter turns a statement timeout into an error that names the index for the filter.
func slowFilter(ctx context.Context, err error, store store.Outbox, filter event.Filter) error {
	slow := diagnosis.As(tooSlow(err))
	if slow == nil || diagnosis.As(err) != nil || ctx.Err() != nil {
		return err
	}
	if index := store.Queue().SQL().FilterAdvice(filter); index != nil {
		slow.Fix = slow.Fix.Say("\n").Then(index)
	}
	slow.Err = nil // or onStore would replace the advice with its own
	return slow
}

// explainTopicFilter follows an empty result.
func (c *cli) explainTopicFilter(f event.Filter) {
	if f.Topic != "" {
		c.talk("--topic matches only the topic column, not a topic from a route or the default\n  for those, use --aggregate-type or --type, or --error %s",
			shellquote.Word("topic "+printable(f.Topic)+":"))
	}
}

func eventsListCommand(c *cli) *cobra.Command {
	var f eventFlags
	cmd := &cobra.Command{
		Use:     "list",
		Short:   "List events, oldest first, without payloads",
		Example: "  postrider events list --status DEAD,FAILED\n  postrider events list --key ORD-10001 -o json",
		Args:    args(cobra.NoArgs),
		RunE: func(cmd *cobra.Command, _ []string) error {
			filter, err := f.read(nil)
			if err != nil {
				return err
			}
			return c.lookStore(cmd.Context(), func(cfg *store.Target, store store.Outbox) error {
				c.warnStatusCollisions(cfg.Table().States, filter.States)
				rows, err := store.List(cmd.Context(), filter)
				if err != nil {
					return slowFilter(cmd.Context(), err, store, filter)
				}
				if len(rows) == 0 {
					c.explainTopicFilter(filter)
				}
				c.findOutboxRows(cmd.Context(), store, rows)
				return c.printEvents(rows, filter.Limit)
			})
		},
	}
	f.register(cmd, 50)
	cmd.Flags().StringVar(&f.after, "after", "", "start after this row id, for paging")
	return cmd
}

// findOutboxRows completes outbox_id for JSON output. A slow outbox table must not keep parked events from being listed.
func (c *cli) findOutboxRows(ctx context.Context, box store.Outbox, rows []event.EventRow) {
	if format, _ := c.outputFormat("table", "json"); format != "json" {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, ops.TimeLimit(3*time.Second))
	defer cancel()
	if err := store.FindOutboxRows(ctx, box, rows); err != nil {
		c.talk("outbox_id is left out: %s\n  if the lookup timed out, index the outbox table's event id", printable(err.Error()))
	}
}

func (c *cli) printEvents(rows []event.EventRow, limit int) error {
	docs := make([]ops.Event, len(rows))
	for i := range rows {
		docs[i] = ops.EventOf(&rows[i])
	}
	err := c.print(docs, func(t *table) {
		t.header("ROW", "EVENT ID", "TYPE", "KEY", "STATUS", "RETRIES", "CREATED", "RECEIPT / LAST ERROR")
		for i, r := range rows {
			t.row(r.Row, r.ID, r.Type, deref(r.Key), ops.StatusLabel(&rows[i]), r.RetryCount, short(r.CreatedAt), c.whereOrError(&rows[i]))
		}
	})
	if err == nil && len(rows) == limit {
		c.talk("showing the first %d; raise --limit or continue with --after %s", limit, shellquote.Word(string(rows[limit-1].Row)))
	}
	return err
}

func receipt(r *event.Receipt) string {
	return fmt.Sprintf("%s[%d]@%d", r.Topic, r.Partition, r.Offset)
}

// whereOrError leaves out the remedies, and at a terminal also cuts a long cause.
func (c *cli) whereOrError(r *event.EventRow) string {
	if (ops.Scheduled(r) || r.BlocksKey) && r.LastError == "" {
		return "due " + short(r.NextRetryAt)
	}
	if r.Receipt != nil && (r.State == event.StateSent || r.LastError == "") { // a replay can fail
		return receipt(r.Receipt)
	}
	cause, _ := advice.SplitStored(r.LastError)
	return c.fit(c.invocation().LastError(cause, r.ID))
}

// lastErrorRows shows a stored error with each remedy on its own line. It splits first, since the flags that complete a remedy are
// the user's text.
func (c *cli) lastErrorRows(t *table, stored, eventID string) {
	cause, remedies := advice.SplitStored(stored)
	t.row("last error", c.invocation().LastError(cause, eventID))
	label := "remedy"
	for _, remedy := range remedies {
		t.row(label, c.invocation().LastError(remedy, eventID))
		label = ""
	}
}

func (c *cli) fit(text string) string {
	if isTerminal(c.out) {
		return cut(text, 100)
	}
	return text
}

func deref(s *string) string {
	if s == nil {
		return "-"
	}
	return *s
}

func short(t time.Time) string {
	if t.IsZero() {
		return "-"
	}
	return t.UTC().Format("2006-01-02 15:04:05Z")
}

func eventsShowCommand(c *cli) *cobra.Command {
	var payload bool
	cmd := &cobra.Command{
		Use:     "show EVENT_ID",
		Short:   "Show an event's state, retries, last error and Kafka offset",
		Example: "  postrider events show 0198c0de-0000-7000-8000-000000000001\n  postrider events show 0198c0de-0000-7000-8000-000000000001 --payload",
		Args:    args(cobra.ExactArgs(1)),
		RunE: func(cmd *cobra.Command, ids []string) error {
			return c.lookStore(cmd.Context(), func(cfg *store.Target, store store.Outbox) error {
				return c.showEvent(cmd.Context(), cfg, store, ids[0], payload)
			})
		},
	}
	cmd.Flags().BoolVar(&payload, "payload", false, "include the payload, which may be sensitive")
	return cmd
}

// contents are what is shown with --payload alone: bytes that are no text stand in base64, since JSON holds text.
type contents struct {
	Headers map[string]string `json:"headers,omitzero"`
	Payload *string           `json:"payload,omitempty"`
	Base64  []byte            `json:"payload_base64,omitempty"`
	Hidden  string            `json:"payload_hidden,omitempty"` // why it cannot be shown

	text string // for table output
}

func contentsOf(payload []byte, hidden error) contents {
	c := contents{Headers: map[string]string{}, text: string(payload)}
	switch {
	case hidden != nil:
		c.Hidden, c.text = hidden.Error(), "not shown: "+hidden.Error()
	case payload == nil: // a tombstone
	case utf8.Valid(payload):
		c.Payload = new(c.text)
	default:
		c.Base64 = payload
	}
	return c
}

func (c *cli) showEvent(ctx context.Context, cfg *store.Target, store store.Outbox, id string, payload bool) error {
	row, err := ops.GetEvent(ctx, store, id)
	if err != nil {
		return err
	}
	rows := []event.EventRow{row}
	c.findOutboxRows(ctx, store, rows)
	doc := struct {
		ops.Event
		PayloadBytes int `json:"payload_bytes"`
		contents
	}{Event: ops.EventOf(&rows[0]), PayloadBytes: len(row.Payload)}
	if payload {
		doc.contents = contentsOf(ops.MaskPayload(&cfg.Config, &row.Event))
		for _, h := range row.Headers {
			doc.Headers[h.Name] = credential.Display(cfg.Record.Headers.Deny, h.Name, h.Value)
		}
	}
	return c.print(doc, func(t *table) {
		t.row("event id", row.ID)
		t.row("row", row.Row)
		if row.ParkedRow != "" {
			t.row("parked row", row.ParkedRow)
		}
		t.row("type", row.Type)
		t.row("aggregate", row.AggregateType+" "+row.AggregateID)
		t.row("key", deref(row.Key))
		t.row("topic column", deref(ops.NullString(row.Topic)))
		t.row("status", ops.StatusLabel(&row))
		t.row("retries", row.RetryCount)
		if ops.Scheduled(&row) || row.BlocksKey {
			t.row("due", short(row.NextRetryAt))
		} else {
			t.row("next retry", short(row.NextRetryAt))
		}
		t.row("created", short(row.CreatedAt))
		t.row("sent", short(row.SentAt))
		if row.Receipt != nil {
			t.row("receipt", receipt(row.Receipt))
		}
		c.lastErrorRows(t, cmp.Or(row.LastError, "-"), row.ID)
		if waiting, _ := ops.WhyWaiting(ctx, &cfg.Config, store, &row); waiting != nil { // The row is worth showing even if this search fails.
			t.row("waiting", c.suggest(waiting.Message))
		}
		t.row("payload", fmt.Sprintf("%d bytes", len(row.Payload)))
		if payload {
			t.row("", doc.text)
		}
	})
}
