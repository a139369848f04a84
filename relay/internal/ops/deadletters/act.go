package deadletters

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/postrider/postrider/internal/base/diagnosis"
	"github.com/postrider/postrider/internal/kafka/copytopic"
	"github.com/postrider/postrider/relay/internal/task"
	"github.com/postrider/postrider/relay/internal/text/advice"
)

// Act is what to do with letters.
type Act struct {
	Filter Filter // its States are not asked: only open letters are taken
	Do     State  // Replayed or Discarded
	By     string // who does it, for the audit record
	Why    string // their reason, of which the audit record keeps 500 characters
	// WithEarlier replays, with each letter, the open ones before it that have its key.
	WithEarlier bool
	// ToOrigin replays the relay's own letters to the topics where they should have gone.
	ToOrigin bool
	// FieldRules says that the relay has field rules. Its own copies are then not replayed, because they may predate a rule.
	FieldRules bool
	// CheckCopy, if set, sees each of the relay's own open records in a replay. A reason keeps it from being published as it
	// is. outbox, if not empty, is the --outbox of the command that a refusal suggests.
	CheckCopy func(*Letter, *kgo.Record) (reason, outbox string)
	// Limit is how many letters the filter takes at most, the first in the topic. Defaults to 10 000.
	Limit int
	// DryRun counts, and changes nothing.
	DryRun bool
	// Seen keeps an act to letters that a dry run could see: its Result.Seen. Nil: all.
	Seen map[int32]int64
	// Only, unless it is nil, takes the place of the filter, the limit and WithEarlier: the act takes these letters, if they
	// are still open. Confirmed sets it.
	Only []Position
	// Follow frees keys that are being written to. Where the act closes all of a key's records, it also replays those
	// that were parked behind them while it ran or, in a replay, since Seen. That takes at least a second.
	Follow bool
	// Parked adds the events of the filter's key that have no open letter to a replay.
	Parked Parked
	// Progress, if set, is called after each batch with the number of records done so far.
	Progress func(done int)
}

// Confirmed returns the act that does what its dry run has shown.
func (a Act) Confirmed(dryRun Result) Act {
	a.DryRun, a.Seen, a.Only = false, dryRun.Seen, make([]Position, len(dryRun.Letters))
	for i := range dryRun.Letters {
		a.Only[i] = dryRun.Letters[i].Position
	}
	return a
}

// saw says whether a letter was there when the act was decided on.
func (a *Act) saw(p Position) bool { return a.Seen == nil || p.Offset < a.Seen[p.Partition] }

func (a *Act) most() int {
	if a.Limit > 0 {
		return a.Limit
	}
	return 10_000
}

// ordered says whether it matters which letters of a key are left out.
func (a *Act) ordered() bool { return a.Do == Replayed }

// target is where the event of a letter goes; empty: nowhere, there is only the audit record.
func (a *Act) target(l *Letter) string {
	switch {
	case l.Group != "":
		return l.Group + replaySuffix
	case a.Do == Replayed && a.ToOrigin:
		return l.Topic
	}
	return ""
}

// refuse notes why a letter cannot be taken.
func (a *Act) refuse(no *refusals, l *Letter, check *copyCheck) {
	switch {
	case a.Do == Discarded:
	case l.Group != "" && a.ToOrigin:
		no.add(name(l), "was dead-lettered by group "+l.Group+": its topic "+l.Topic+" has other consumers, which would receive it again",
			diagnosis.Say("omit --to-origin to replay it to that group only"))
	case l.Group != "":
	case check.reason != "":
		no.add(name(l), check.reason, check.fix())
	case !a.ToOrigin:
		no.add(name(l), "is a copy of an event that the relay marked DEAD",
			diagnosis.Say("run ").Then(check.retry).Say(" to send the original event\nor use --to-origin to write this copy to "+l.Topic+" and leave its row unchanged"))
	}
}

// copyCheck says whether a copy written by the relay can be replayed.
type copyCheck struct {
	reason string         // why it cannot, or ""
	at     string         // the copy's position
	retry  diagnosis.Text // the command that sends its event from the outbox
}

func (c *copyCheck) fix() diagnosis.Text {
	return diagnosis.Say("fix the cause (see ").Run("postrider deadletters show --group GROUP " + c.at).Say("), then run: ").Then(c.retry).Say("\nthen discard this record")
}

// checkCopy returns nil for a consumer's record, and in a discard.
func (a *Act) checkCopy(l *Letter, r *kgo.Record) *copyCheck {
	if l.Group != "" || a.Do == Discarded {
		return nil
	}
	c := &copyCheck{reason: a.unpublishable(l), at: l.Position.String()}
	in := advice.Invocation{EventID: l.EventID}
	if a.CheckCopy != nil {
		reason, outbox := a.CheckCopy(l, r)
		c.reason, in.Outbox = cmp.Or(c.reason, reason), outbox
	}
	if c.reason == "" && (headers(r)[headerUnconverted] != "" || slices.Contains(conversionCodes, l.Code)) {
		c.reason = "lacks the relay's record settings or route, which a replay does not apply"
	}
	c.retry = in.Complete(diagnosis.Run("postrider events retry EVENT_ID"))
	return c
}

// conversionCodes show that a copy is unconverted, even if its relay did not write headerUnconverted.
var conversionCodes = []string{"RECORD_NOT_CONVERTED", "SCHEMA_NOT_FOUND", "SCHEMA_REJECTED", "PAYLOAD_NOT_JSON", "PAYLOAD_NOT_TEXT"}

// unpublishable returns the reason why a copy written by the relay must not be replayed, or "".
func (a *Act) unpublishable(l *Letter) string {
	switch {
	case l.Code == "PAYLOAD_NOT_DECRYPTABLE":
		return "consumers could not decrypt its payload"
	case l.Code == "PAYLOAD_INVALID":
		return "its event failed schema validation"
	case l.Code == "INVALID_CLOUDEVENT":
		return "its event is not a valid CloudEvent"
	case l.Code == "PAYLOAD_NOT_PROTECTED":
		return "the field rules could not process its payload"
	case l.Code == "ROW_MALFORMED":
		return "its outbox row is malformed"
	case l.Withheld:
		return "its payload was withheld"
	case l.Topic == "":
		return "its event was not routed to a topic"
	case a.FieldRules:
		return "may predate the current field rules, which a replay does not apply"
	}
	return ""
}

// Result is what an act did, or would do.
type Result struct {
	Done      int      // letters
	Copies    []*Copy  // those of Act.Parked that were sent; they are in Done
	Topics    []string // where they went
	Absent    []error  // of the named letters, why some were left alone: each a *diagnosis.Diagnosis
	Beyond    int      // open letters that the filter selects too, beyond the act's limit
	Behind    int      // letters of the group that stay open and were parked behind others: they hold their keys
	Reblocked int      // letters of those keys that stay open because an event failed again; they are in Behind
	Followed  int      // letters that were replayed because of Act.Follow; they are not in Done
	// Blocked are those keys of the act's own letters that have letters in Behind.
	Blocked []string
	// Letters are those that a dry run would act on, in order; of an act that is no dry run there are none.
	Letters []Letter
	Seen    map[int32]int64 // of a dry run: where it ended in each partition
}

// Run acts on letters, in transactions of at most 500 letters and 900 kB, a larger one alone: each letter of them is replayed or discarded
// and noted as such, or neither. When it fails midway, Result says how many letters are done; the others are open, but for
// those of the last transaction when its answer was lost. Run may always be called again.
func (t *Topic) Run(ctx context.Context, act Act) (Result, error) {
	res, err := t.run(ctx, act)
	if err != nil {
		err = t.explain(err)
	}
	return res, err
}

func (t *Topic) run(ctx context.Context, act Act) (Result, error) {
	r, err := newReader(ctx, t.c, t.name)
	if isDeleted(err) && len(act.Parked.Copies) > 0 {
		return t.resend(ctx, r, act)
	} else if err != nil {
		return Result{}, err
	}
	if act.DryRun {
		parts, err := r.Committed(ctx)
		if err != nil {
			return Result{}, err
		}
		p, err := t.choose(ctx, r, parts, act)
		if err != nil {
			return Result{}, err
		}
		res, err := p.dry(ctx, r)
		res.Seen = make(map[int32]int64, len(parts))
		for partition, e := range parts {
			res.Seen[partition] = e.To
		}
		return res, err
	}
	w, err := t.begin(ctx)
	if err != nil {
		return Result{}, err
	}
	defer w.close()
	// From here on nobody who began earlier can commit: what the topic now tells stays true, unless we are
	// overtaken ourselves and cannot commit.
	parts, err := r.Settled(ctx)
	if err != nil {
		return Result{}, err
	}
	p, err := t.choose(ctx, r, parts, act)
	if err != nil {
		return Result{}, err
	}
	res := p.result()
	for _, name := range res.Topics {
		if !p.targets[name] {
			continue
		}
		if err := t.ensure(ctx, name, len(r.Leaders)); err != nil {
			return res, err
		}
	}
	defer r.shown(ctx)
	if err = w.actOnAll(ctx, r, p.stubs, act, &res); err == nil && act.Follow {
		err = w.follow(ctx, r, p, parts, act, &res)
	}
	return res, err
}

func (w *writer) actOnAll(ctx context.Context, r *reader, stubs []stub, act Act, res *Result) error {
	for _, batch := range batches(stubs) {
		done, err := w.act(ctx, r, batch, act)
		res.Done += done
		for _, s := range batch[:done] {
			if s.copy != nil {
				res.Copies = append(res.Copies, s.copy)
			}
		}
		if act.Progress != nil {
			act.Progress(res.Done)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// result is the plan's, before anything is done.
func (p *plan) result() Result {
	return Result{Topics: slices.Sorted(maps.Keys(p.targets)), Absent: p.absent, Beyond: p.beyond, Behind: p.behind, Blocked: p.blocked}
}

// dry says what would be done. It reads what an act would read, in the same portions.
func (p *plan) dry(ctx context.Context, r *reader) (Result, error) {
	res := p.result()
	for _, batch := range batches(p.stubs) {
		recs, err := r.fetchAll(ctx, positions(batch))
		if err != nil {
			return Result{}, err
		}
		for _, rec := range recs {
			res.Letters = append(res.Letters, read(rec))
		}
	}
	res.Done = len(res.Letters)
	return res, nil
}

func positions(stubs []stub) []Position {
	at := make([]Position, len(stubs))
	for i := range stubs {
		at[i] = stubs[i].Position
	}
	return at
}

// shown waits a little until readers see what was committed: the broker answers before it has told all partitions.
func (r *reader) shown(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, 5*time.Second)
	defer cancel()
	_, _ = r.Settled(ctx)
}

// ensure makes a group's replay topic with as many partitions as the dead-letter topic has, unless it is there.
func (t *Topic) ensure(ctx context.Context, topic string, partitions int) error {
	if t.known(ctx, topic) {
		return t.keepsAll(ctx, topic)
	}
	err := copytopic.Create(ctx, t.c, topic, int32(partitions), -1)
	switch {
	case err == nil:
		return t.await(ctx, topic)
	case errors.Is(err, kerr.TopicAlreadyExists):
		return cmp.Or(t.await(ctx, topic), t.keepsAll(ctx, topic))
	case errors.Is(err, kerr.TopicAuthorizationFailed), errors.Is(err, kerr.ClusterAuthorizationFailed):
		return diagnosis.Permission.New("topic "+topic, "does not exist, and this user is not authorized to create it").Wrap(err).
			Say(fmt.Sprintf("create it with %d partitions and cleanup.policy=delete\nor grant Create on it", partitions))
	}
	return fmt.Errorf("create topic %s: %w", topic, err)
}

// keepsAll refuses a compacted replay topic, which loses all events of a key but the last when the group is away for long.
// Who may not ask for the policy is believed.
func (t *Topic) keepsAll(ctx context.Context, topic string) error {
	found, _ := kadm.NewClient(t.c).DescribeTopicConfigs(ctx, topic)
	for _, of := range found {
		for _, c := range of.Configs {
			if c.Key == "cleanup.policy" && strings.Contains(c.MaybeValue(), "compact") {
				return diagnosis.Conflict.New("topic "+topic,
					"is compacted, so the group might receive only the last event of each key").Say(fixCompacted)
			}
		}
	}
	return nil
}

// createWait is how long the brokers may take to hear of a new topic.
const createWait = 30 * time.Second

func (t *Topic) await(ctx context.Context, topic string) error {
	for began := time.Now(); !t.known(ctx, topic); {
		if time.Since(began) > createWait {
			return fmt.Errorf("topic %s was created, but is still missing from the brokers' metadata after %s; try again", topic, createWait)
		}
		if !task.Sleep(ctx, 100*time.Millisecond) {
			return context.Cause(ctx)
		}
	}
	return nil
}

func (t *Topic) known(ctx context.Context, topic string) bool {
	found, err := kadm.NewClient(t.c).ListTopics(ctx, topic)
	return err == nil && found[topic].Err == nil && len(found[topic].Partitions) > 0
}

// Bounds of a transaction.
const (
	maxLetters = 500
	maxBytes   = 900_000 // what goes to one partition is one batch, and topics take 1 MB of one unless told otherwise
)

// batches cuts a plan into transactions. A letter larger than the bound has one to itself.
func batches(stubs []stub) [][]stub {
	var out [][]stub
	for len(stubs) > 0 {
		n, bytes := 0, 0
		for n < len(stubs) && n < maxLetters && (n == 0 || bytes+int(stubs[n].size) <= maxBytes) {
			bytes += int(stubs[n].size)
			n++
		}
		out, stubs = append(out, stubs[:n]), stubs[n:]
	}
	return out
}

// act replays or discards one batch, and tells how many letters of it are done. A broker judges what goes to a partition as
// a whole: when that is too large for a topic, each half is tried alone.
func (w *writer) act(ctx context.Context, r *reader, batch []stub, act Act) (done int, err error) {
	recs, err := w.records(ctx, r, batch, act)
	if err == nil {
		err = w.commit(ctx, recs)
	}
	switch {
	case err == nil:
		return len(batch), nil
	case len(batch) == 1 || !errors.Is(err, kerr.MessageTooLarge):
		return 0, err
	}
	half := len(batch) / 2
	if done, err = w.act(ctx, r, batch[:half], act); err != nil {
		return done, err
	}
	more, err := w.act(ctx, r, batch[half:], act)
	return done + more, err
}

// records are the events of a batch, each with its note.
func (w *writer) records(ctx context.Context, r *reader, batch []stub, act Act) ([]*kgo.Record, error) {
	letters, err := w.owner.fetch(ctx, r, batch)
	if err != nil {
		return nil, err
	}
	now := time.Now()
	recs := make([]*kgo.Record, 0, 2*len(letters))
	for i, rec := range letters {
		l := read(rec)
		a := audit{of: l.Position, state: act.Do, by: act.By, at: now, why: act.Why}
		if c := batch[i].copy; c != nil {
			a.state = c.Do
		}
		if to := act.target(&l); to != "" {
			recs = append(recs, replayRecord(rec, to, a))
		}
		if !batch[i].closed {
			recs = append(recs, auditRecord(w.topic, a))
		}
	}
	return recs, nil
}
