// Package erase removes a key's events from an outbox's tables and archives, and says where copies remain.
package erase

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/postrider/postrider/internal/base/diagnosis"
	"github.com/postrider/postrider/relay/internal/event"
	"github.com/postrider/postrider/relay/internal/ops"
	"github.com/postrider/postrider/relay/internal/retention"
	"github.com/postrider/postrider/relay/internal/retention/archive"
	"github.com/postrider/postrider/relay/internal/source/table/sqlstore"
	"github.com/postrider/postrider/relay/internal/store"
)

const (
	maxListed = 20
	// maxLastSent is more than one, because the relays of several lanes may each remember another row as the last.
	maxLastSent = 5
)

// Options say what to erase.
type Options struct {
	Key, AggregateType string
	Archives           []string
	Audit              ops.Audit
	DryRun             bool
	Confirm            func(*Result) error // optional; it is given what a dry run would return
	Find               store.Finder
	Warn               func(string)
	Progress           func(what string, done int64)
}

// Remaining is something that may still hold the key. Its JSON form is public.
type Remaining struct {
	EventID string `json:"event_id,omitempty"`
	File    string `json:"file,omitempty"`
	Reason  string `json:"reason"`
}

// Result counts what was erased, or would be. Its JSON form is public, and lacks the key.
type Result struct {
	DryRun        bool        `json:"dry_run"`
	AggregateType string      `json:"aggregate_type"`
	Rows          int64       `json:"rows"`
	ParkedRows    int64       `json:"parked_rows"`
	ArchivedRows  int64       `json:"archived_rows"`
	Files         int         `json:"archive_files"`
	AuditEntries  int         `json:"audit_entries"`
	Left          int64       `json:"remaining_total"`
	Remaining     []Remaining `json:"remaining"` // the first maxListed
	Kafka         []Copies    `json:"kafka"`
	AuditID       string      `json:"audit_id,omitempty"`

	Unsettled bool `json:"-"` // Some of the remaining events are neither sent nor discarded.
}

// Changes reports whether anything is erased.
func (r *Result) Changes() bool { return r.Rows+r.ParkedRows+r.ArchivedRows > 0 || r.AuditEntries > 0 }

func (r *Result) remains(what Remaining) {
	if r.Left++; len(r.Remaining) < maxListed {
		r.Remaining = append(r.Remaining, what)
	}
}

// eraser makes two passes. The first only looks, so that every refusal comes before any change.
type eraser struct {
	Options
	cfg    *store.Target
	outbox store.Outbox
	table  *sqlstore.Admin // the one that services write to

	// The first pass fills these in.
	types    map[string]bool
	lastSent []event.EventRow     // newest first
	topics   map[string]time.Time // No record of the key was sent there later.
	clean    map[string]bool      // archive files without the key
}

// Run erases a key. The result is also valid after an error.
func Run(ctx context.Context, cfg *store.Target, outbox store.Outbox, o Options) (*Result, error) {
	table, err := outbox.Table(ctx)
	if err != nil {
		return &Result{}, err
	}
	e := &eraser{Options: o, cfg: cfg, outbox: outbox, table: table.SQL(), types: map[string]bool{}, topics: map[string]time.Time{}, clean: map[string]bool{}}
	res, err := e.pass(ctx, true)
	if err != nil {
		return &Result{}, err
	}
	if len(e.types) > 1 {
		return &Result{}, diagnosis.Conflict.New("--key",
			fmt.Sprintf("has events of several aggregate types: %q", slices.Sorted(maps.Keys(e.types)))).Say("choose one with --aggregate-type")
	}
	if len(e.types) == 0 {
		if key := e.table.KeyOfAggregate(ctx, o.Key); key != "" && key != o.Key && o.AggregateType == "" {
			return &Result{}, diagnosis.NotFound.New("--key", fmt.Sprintf("is no event's key, but the aggregate id of events with the key %q", key)).
				Say("pass that key\nif you mean another aggregate, name it with --aggregate-type")
		}
	}
	if warning := e.table.HiddenCascades(ctx).String(); warning != "" && res.Rows > 0 {
		o.Warn(warning)
	}
	if !o.DryRun {
		if o.Confirm != nil && res.Changes() {
			if err := o.Confirm(res); err != nil {
				return &Result{}, err
			}
		}
		if res, err = e.apply(ctx, res); err != nil {
			return res, err
		}
	}
	res.Kafka = e.copies(ctx)
	return res, nil
}

// apply holds the retention lock, so that no row moves from the table to an archive meanwhile.
func (e *eraser) apply(ctx context.Context, plan *Result) (res *Result, err error) {
	res = &Result{}
	selection := ops.AuditSelection{EventIDs: []string{}, Filters: map[string]string{
		"rows": strconv.FormatInt(plan.Rows+plan.ParkedRows, 10), "archived_rows": strconv.FormatInt(plan.ArchivedRows, 10),
		"remaining": strconv.FormatInt(plan.Left, 10), "aggregate_type": plan.AggregateType, sqlstore.LastSentFilter: e.lastSentRows(),
	}}
	maps.DeleteFunc(selection.Filters, func(_, value string) bool { return value == "" })
	audit := e.Audit
	audit.Reason = withoutKey(audit.Reason, e.Key)
	waiting := func() { e.Warn(retention.ErrBusy.Error() + "; waiting") }
	err = retention.AwaitLock(ctx, e.outbox.Queue(), waiting, func(ctx context.Context) error {
		id, err := ops.Audited(ctx, e.outbox.Queue().SQL(), audit, sqlstore.EraseAction, selection, e.Warn, func() (_ int64, err error) {
			for _, root := range e.Archives {
				if err := archive.RemovePartial(root); err != nil {
					return 0, err
				}
			}
			if plan.Changes() {
				res, err = e.pass(ctx, false)
			} else {
				res = plan
			}
			return res.Rows + res.ParkedRows + res.ArchivedRows, err
		})
		res.DryRun, res.AuditID = false, id
		return err
	})
	return res, err
}

// pass reads the tables before the archives. In the other order, a row that is pruned in between would be in neither.
func (e *eraser) pass(ctx context.Context, dryRun bool) (res *Result, err error) {
	res = &Result{DryRun: dryRun, AggregateType: e.AggregateType, Remaining: []Remaining{}, Kafka: []Copies{}}
	selects := func(row *event.EventRow) bool {
		if row.Key == nil || *row.Key != e.Key || e.AggregateType != "" && row.AggregateType != e.AggregateType {
			return false
		}
		if dryRun {
			e.types[row.AggregateType] = true
		}
		if e.types[row.AggregateType] { // Nobody has confirmed a type that has turned up since.
			res.AggregateType = row.AggregateType
			return true
		}
		res.remains(Remaining{EventID: row.ID, Reason: "is new, and of another aggregate type"})
		return false
	}
	var searched int64
	err = store.Erasure{Key: e.Key, Selects: selects, DryRun: dryRun, Find: e.Find,
		Searched: func(rows int64) { searched += rows; e.Progress("rows searched", searched) },
		Visit:    func(row *event.EventRow, isCopy bool, fate store.Fate) { e.count(res, row, isCopy, fate) },
	}.Run(ctx, e.outbox)
	if err == nil {
		err = e.archives(ctx, res, selects)
	}
	if err == nil {
		res.AuditEntries, err = e.amendAudit(ctx, dryRun)
	}
	return res, err
}

func (e *eraser) count(res *Result, row *event.EventRow, isCopy bool, fate store.Fate) {
	if row.State == event.StateSent || row.Receipt != nil || fate == store.Erased && !row.Discarded {
		e.noteTopic(row, time.Now())
	}
	switch {
	case fate == store.Unsettled && isCopy && !e.cfg.LogOnly():
		res.remains(Remaining{EventID: row.ID, Reason: "has an unsent copy in the parked table of log-only mode, which no relay reads; delete that row"})
	case fate == store.Unsettled:
		if left := (Remaining{EventID: row.ID, Reason: "is neither sent nor discarded"}); !isCopy || !slices.Contains(res.Remaining, left) {
			res.remains(left)
		}
		res.Unsettled = true
	case fate == store.LastRow:
		res.remains(Remaining{EventID: row.ID, Reason: "is the last row of a table that reuses ids, and stays until there is a newer one"})
	case fate == store.Kept:
		res.remains(Remaining{EventID: row.ID, Reason: "was not deleted; unless it was replayed meanwhile, check the table's triggers and row security policies"})
	case isCopy:
		res.ParkedRows++
	default:
		if res.Rows++; res.DryRun && row.State == event.StateSent {
			e.lastSent = slices.Insert(e.lastSent, 0, *row)
			slices.SortStableFunc(e.lastSent, func(a, b event.EventRow) int {
				return cmp.Or(b.SentAt.Compare(a.SentAt), b.UpdatedAt.Compare(a.UpdatedAt))
			})
			e.lastSent = e.lastSent[:min(len(e.lastSent), maxLastSent)]
		}
	}
}

// lastSentRows is for a relay that looks for the row that it has published last, to tell its database from another. It leaves out
// ids that may have the key in them.
func (e *eraser) lastSentRows() string {
	if e.cfg.LogOnly() || len(e.table.IDColumns()) > 1 {
		return ""
	}
	id := e.table.IDColumns()[0]
	if id == e.table.Columns.MessageKey || id == e.table.Columns.AggregateID {
		return ""
	}
	return strings.Join(slices.DeleteFunc(store.RowIDs(e.lastSent), func(id string) bool {
		return !e.table.IntegerIDs() && (strings.Contains(id, e.Key) || strings.Contains(id, ","))
	}), ",")
}

// noteTopic takes a published row, and a time that is not before its publication.
func (e *eraser) noteTopic(row *event.EventRow, sent time.Time) {
	if !row.SentAt.IsZero() && !e.cfg.LogOnly() {
		sent = row.SentAt
	}
	router := e.cfg.Router()
	if to, failure := router.RouteRow(row); failure == nil && sent.After(e.topics[to.Topic]) {
		e.topics[to.Topic] = sent
	}
}
