package main

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/postrider/postrider/inbox/consumer"
	"github.com/postrider/postrider/internal/base/diagnosis"
	"github.com/postrider/postrider/internal/base/shellquote"
	"github.com/postrider/postrider/relay/internal/config"
	"github.com/postrider/postrider/relay/internal/ops"
	"github.com/postrider/postrider/relay/internal/ops/deadletters"
	"github.com/postrider/postrider/relay/internal/store"
	"github.com/postrider/postrider/relay/internal/text/credential"
	"github.com/postrider/postrider/relay/internal/text/duration"
)

func deadLettersCommand(c *cli) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "deadletters",
		Short: "List, show, replay, discard and trim dead-letter records",
		Long: "Manage a consumer group's dead-letter topic, which is found from --group. A record is open\n" +
			"until it is replayed or discarded. That state is stored in the topic, so no database is needed.",
		Example: "  postrider deadletters list --group points\n  postrider deadletters replay --group points --class permanent",
	}
	cmd.AddCommand(lettersListCommand(c), lettersShowCommand(c), lettersReplayCommand(c), lettersDiscardCommand(c), lettersTrimCommand(c))
	return cmd
}

var letterStates = []deadletters.State{deadletters.Open, deadletters.Replayed, deadletters.Discarded}

// letterFlags say which topic is meant, and which of its letters.
type letterFlags struct {
	groupTopic   string // found by withLetters
	topic, group string
	filter       deadletters.Filter
	since        duration.Bound
	limit        int
	status       []string
}

func (f *letterFlags) registerTopic(cmd *cobra.Command) {
	fl := cmd.Flags()
	fl.StringVar(&f.group, "group", "", "consumer group")
	fl.StringVar(&f.topic, "topic", "", "dead-letter topic, if the group's offsets do not name it (default <group>.dead)")
}

func (f *letterFlags) register(cmd *cobra.Command, limit int) {
	f.registerTopic(cmd)
	fl := cmd.Flags()
	fl.StringVar(&f.filter.Type, "type", "", "filter by event type")
	fl.StringVar(&f.filter.Key, "key", "", "filter by message key")
	fl.StringVar(&f.filter.Topic, "origin", "", "filter by original topic")
	fl.StringVar(&f.filter.Class, "class", "", "filter by failure class: "+strings.Join(ops.DeadLetterClasses, ", "))
	fl.StringSliceVar(&f.status, "status", nil, "filter by state: open, replayed or discarded (default open)")
	fl.StringVar(&f.filter.Error, "error", "", "filter by text in the error")
	fl.Var(timeFlag{&f.since}, "since", "select records written from this time on, or within an age such as 7d")
	fl.IntVar(&f.limit, "limit", limit, "maximum number of records")
}

// read checks the flags; ids are the command's arguments.
func (f *letterFlags) read(ids []string) (deadletters.Filter, error) {
	out := f.filter
	out.IDs, out.Group = ids, f.group
	if f.group == "" && f.topic == "" {
		return out, diagnosis.Usage.New("--group", "is required").Say("pass the consumer group, or use --topic for a dead-letter topic")
	}
	if f.limit < 1 {
		return out, diagnosis.Usage.New("--limit", "must be at least 1")
	}
	if c := f.filter.Class; f.group != "" && c != "" && !slices.Contains(ops.DeadLetterClasses, c) {
		return out, diagnosis.Usage.New("--class", fmt.Sprintf("unknown class %q", c)).Say("use " + strings.Join(ops.DeadLetterClasses, ", "))
	}
	for _, word := range f.status {
		state := deadletters.State(strings.ToLower(strings.TrimSpace(word)))
		if !slices.Contains(letterStates, state) {
			return out, diagnosis.Usage.New("--status "+word, "unknown state").Say("use open, replayed or discarded")
		}
		out.States = append(out.States, state)
	}
	if out.Since = f.since.At(time.Now()); out.Since.After(time.Now()) {
		return out, errFutureSince
	}
	return out, nil
}

// selective says whether anything narrows the choice within the topic.
func (f *letterFlags) selective(ids []string) bool {
	x := f.filter
	return len(ids) > 0 || x.Type+x.Key+x.Topic+x.Class+x.Error != "" || len(f.status) > 0 || !f.since.IsZero()
}

func (f *letterFlags) topicName() string { return cmp.Or(f.topic, f.groupTopic) }

// explainTopic follows an empty result.
func (f *letterFlags) explainTopic(c *cli) {
	if f.topic != "" && f.group != "" && f.topic != f.groupTopic {
		c.talk("--topic names the dead-letter topic; to filter by the topic that an event came from, use --origin %s", shellquote.Word(printable(f.topic)))
	}
}

// withLetters opens the topic on the configured cluster once that answers.
func (c *cli) withLetters(ctx context.Context, f *letterFlags, do func(*store.Target, *deadletters.Topic) error) error {
	return c.withCluster(ctx, func(cfg *store.Target) error {
		if f.group != "" {
			f.groupTopic = ops.FindDeadLetterTopic(ctx, cfg.Cluster, f.group)
		}
		topic, err := deadletters.New(cfg.Cluster, f.topicName())
		if err != nil {
			return err
		}
		defer topic.Close()
		err = do(cfg, topic)
		if scan := topic.LastScan(); scan.Ignored > 0 {
			c.talk("warning: %s", scan.IgnoredNote(f.topicName()))
		}
		return because(ctx, err)
	})
}

func lettersListCommand(c *cli) *cobra.Command {
	var f letterFlags
	var all bool
	cmd := &cobra.Command{
		Use:     "list",
		Short:   "List open dead-letter records, oldest first, without payloads",
		Example: "  postrider deadletters list --group points\n  postrider deadletters list --topic points.dead --key ORD-10001 --all -o json",
		Args:    args(cobra.NoArgs),
		RunE: func(cmd *cobra.Command, _ []string) error {
			filter, err := f.read(nil)
			if err != nil {
				return err
			}
			if all {
				filter.States = letterStates
			}
			return c.withLetters(cmd.Context(), &f, func(_ *store.Target, topic *deadletters.Topic) error {
				letters, n, err := topic.List(cmd.Context(), filter, f.limit)
				if err != nil {
					return err
				}
				if n == 0 {
					f.explainTopic(c)
				}
				return c.printLetters(f.topicName(), letters, n)
			})
		},
	}
	f.register(cmd, 50)
	cmd.Flags().StringVar(&f.filter.After, "after", "", "start after this PARTITION:OFFSET, for paging")
	cmd.Flags().BoolVar(&all, "all", false, "include replayed and discarded records")
	return cmd
}

func (c *cli) printLetters(topic string, letters []deadletters.Letter, all int) error {
	err := c.print(ops.DeadLettersOf(letters), func(t *table) { c.drawLetters(t, letters) })
	switch {
	case err != nil:
	case all == 0:
		c.talk("no matching records in %s\n  --all includes replayed and discarded records", topic)
	case all > len(letters):
		c.talk("showing the oldest %d of %d; raise --limit or continue with --after %s", len(letters), all, letters[len(letters)-1].Position)
	}
	return err
}

func (c *cli) drawLetters(t *table, letters []deadletters.Letter) {
	t.header("POSITION", "EVENT ID", "TYPE", "KEY", "CLASS", "ATTEMPTS", "LAST ATTEMPT", "STATE", "ORIGIN", "REASON")
	for i := range letters {
		l := &letters[i]
		d := ops.DeadLetterOf(l)
		t.row(d.Letter, deref(d.EventID), deref(d.EventType), deref(d.Key), d.Class, attemptCount(&d), lastTry(l), d.State,
			origin(l), c.fit(deref(d.Reason)))
	}
}

func attemptCount(d *ops.DeadLetter) string {
	if d.AttemptsUnknown {
		return "-"
	}
	return fmt.Sprint(d.Attempts)
}

// lastTry is the time of the last attempt, or "-" if there was none or it is unknown.
func lastTry(l *deadletters.Letter) string {
	switch {
	case l.Attempts == 0 && l.Class == string(consumer.ClassBehind):
		return "-"
	case l.Last.IsZero() && l.Group == "": // The relay writes its copy right after the last attempt.
		return short(l.Time)
	}
	return short(l.Last)
}

func origin(l *deadletters.Letter) string {
	switch {
	case l.Topic == "":
		return "-"
	case l.OriginOffset < 0:
		return l.Topic
	}
	return fmt.Sprintf("%s[%d]@%d", l.Topic, l.OriginPartition, l.OriginOffset)
}

func lettersShowCommand(c *cli) *cobra.Command {
	var f letterFlags
	var payload bool
	cmd := &cobra.Command{
		Use:     "show EVENT_ID | PARTITION:OFFSET",
		Short:   "Show a dead-letter record's error, attempts, origin and state",
		Example: "  postrider deadletters show --group points 0198c0de-0000-7000-8000-000000000001\n  postrider deadletters show --group points 3:1207 --payload",
		Args:    args(cobra.ExactArgs(1)),
		RunE: func(cmd *cobra.Command, ids []string) error {
			f.limit = 1
			if _, err := f.read(ids); err != nil {
				return err
			}
			stdin := c.keepConfigInput()
			return c.withLetters(cmd.Context(), &f, func(cfg *store.Target, topic *deadletters.Topic) error {
				found, err := topic.Get(cmd.Context(), ids[0])
				if err != nil {
					return err
				}
				chain, err := ops.ChainOf(cmd.Context(), topic, &found[len(found)-1].Letter)
				if err != nil {
					return err
				}
				rules := &cfg.Config
				if payload {
					// A consumer's record was published, so an entry that this host cannot load is no reason to hide it.
					if rules, err = c.withOutboxes(rules, stdin); err != nil && found[len(found)-1].Group == "" {
						return fmt.Errorf("read the field rules of the outboxes list: %w", err)
					}
				}
				return c.showLetter(rules, found, chain, payload)
			})
		},
	}
	f.registerTopic(cmd)
	cmd.Flags().BoolVar(&payload, "payload", false, "include headers and payload, which may be sensitive")
	return cmd
}

// showLetter shows the newest of an event's letters, and names the others.
func (c *cli) showLetter(cfg *config.Config, found []deadletters.Full, chain ops.Chain, payload bool) error {
	l := &found[len(found)-1]
	doc := struct {
		ops.DeadLetter
		ops.Chain
		contents
	}{DeadLetter: ops.DeadLetterOf(&l.Letter), Chain: chain}
	if payload {
		doc.contents = contentsOf(ops.MaskDeadLetter(cfg, l))
		for _, h := range l.Headers {
			doc.Headers[h.Key] = credential.Display(cfg.Record.Headers.Deny, h.Key, h.Value)
		}
	}
	err := c.print(doc, func(t *table) { drawLetter(t, cfg, l, chain, payload, doc.text) })
	switch {
	case l.State != deadletters.Open || l.Group == "":
	case doc.TooOld:
		c.talk("the inbox was pruned and cannot tell whether this event was applied, so the consumer rejects a replay too")
		c.advise(diagnosis.Say("check the consumer's data and correct it if needed, then run: ").Run(fmt.Sprintf("postrider deadletters discard --group %s %s",
			shellquote.Word(l.Group), l.Position)))
	case len(l.Key) > 0:
		if doc.OtherClient {
			c.talk("warning: %s", deadletters.OrderWarning)
		} else if doc.Skipped {
			c.talk("warning: %s", deadletters.SkipWarning)
		}
		c.advise(diagnosis.Say("fix the cause, then run: ").Run("postrider deadletters replay --group " + shellquote.Word(l.Group) + " --key " + shellquote.Word(string(l.Key))))
	}
	for i := range found[:len(found)-1] {
		c.talk("earlier dead-letter record for this event: %s (%s)", found[i].Position, found[i].State)
	}
	return err
}

func drawLetter(t *table, cfg *config.Config, l *deadletters.Full, chain ops.Chain, payload bool, text string) {
	d := ops.DeadLetterOf(&l.Letter)
	t.row("position", d.Letter)
	t.row("event id", deref(d.EventID))
	t.row("type", deref(d.EventType))
	t.row("key", deref(d.Key))
	t.row("group", deref(d.Group))
	t.row("origin", origin(&l.Letter))
	t.row("class", d.Class)
	t.row("reason", deref(d.Reason))
	t.row("attempts", attemptCount(&d))
	t.row("first attempt", short(l.First))
	t.row("last attempt", short(l.Last))
	t.row("written", short(l.Time))
	t.row("expires", short(l.Expires))
	if b := chain.BlockedBy; b != nil {
		t.row("blocked by", deref(b.EventID)+" ("+b.Letter+")")
	}
	if chain.Blocks > 0 {
		t.row("blocks", number(chain.Blocks, "later record"))
	}
	state := d.State
	if l.By != "" {
		state += " at " + short(l.At) + " by " + l.By
	}
	if l.Why != "" {
		state += ": " + l.Why
	}
	t.row("state", state)
	size := fmt.Sprintf("%d bytes", l.Size)
	if l.Tombstone {
		size = "none (tombstone)"
	} else if l.Withheld {
		size = "withheld"
	}
	t.row("payload", size)
	if payload {
		for _, h := range l.Headers {
			t.row("header "+h.Key, credential.Display(cfg.Record.Headers.Deny, h.Key, h.Value))
		}
		t.row("", text)
	}
}
