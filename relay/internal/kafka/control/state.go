package control

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/postrider/postrider/internal/base/diagnosis"
	"github.com/postrider/postrider/relay/internal/event"
	"github.com/postrider/postrider/relay/internal/kafka/progress"
	"github.com/postrider/postrider/relay/internal/source/db/position"
)

// State is what Kafka holds for the lanes of an outbox.
type State struct {
	Lanes      int32           // partitions of the control topic; 0 if it does not exist
	Table      string          // the table that the outbox name is bound to, if any
	Sent       []event.SentRow // committed to Kafka, and perhaps not marked
	Old        []event.SentRow // like Sent, of lanes whose offsets are lost; call DropReplays before marking them
	Unreadable int             // progress records and offset metadata that are damaged
}

// ReadState reads all progress that is readable, and returns the offsets at which it ends. With final, it waits for open
// transactions.
func (t *Topic) ReadState(ctx context.Context, final bool) (state State, ends map[int32]Edge, err error) {
	partitions, err := t.Lookup(ctx)
	if err != nil || len(partitions) == 0 {
		return state, nil, err
	}
	state.Lanes = int32(len(partitions))
	lanes := AllLanes(state.Lanes)
	offsets, err := t.FetchOffsets(ctx, lanes, final)
	if err != nil {
		return state, nil, err
	}
	end := LastStable
	if final {
		end = HighWatermark
	}
	if ends, err = t.Ends(ctx, lanes, end); err != nil {
		return state, nil, err
	}
	var newer error
	add := func(o Offset, rows []event.SentRow, err error, byRelay bool) {
		if o.Metadata.Table != t.Table {
			rows = t.WithOwnEventIDs(rows)
		}
		list := &state.Sent
		if o.Lost() {
			list = &state.Old
		}
		if *list = append(*list, rows...); err != nil {
			state.Unreadable++
		}
		if byRelay && errors.Is(err, progress.ErrNewer) {
			newer = diagnosis.Conflict.New(fmt.Sprintf("progress of lane %d", o.Lane), err.Error()).Wrap(err).
				Say("reset the lanes with that version")
		}
	}
	for _, lane := range lanes {
		o := Offset{Lane: lane}
		if i := slices.IndexFunc(offsets, func(o Offset) bool { return o.Lane == lane }); i >= 0 {
			o = offsets[i]
		}
		if t.IsOwn(o.Metadata.Table) {
			o.Metadata.Table = t.Table
		}
		if table := o.Metadata.Table; table != "" && (state.Table == "" || table != t.Table) {
			state.Table = table
		}
		rows, err := o.Metadata.Rows()
		if o.Metadata.Format > progress.Format {
			err = progress.ErrNewer
		}
		add(o, rows, err, true)
		if o.Lost() {
			o.Offset = 0
		}
		if err := t.Read(ctx, Range{lane, o.Offset, ends[lane].Offset, func(r *kgo.Record) {
			rows, err := progress.Decode(r.Value)
			add(o, rows, err, r.Attrs.IsTransactional())
		}}); err != nil {
			return state, nil, err
		}
	}
	return state, ends, newer
}

// DropReplays filters the progress of lanes whose offsets are lost, because marking a row again would cancel an operator's
// replay. It searches the table once for all lists.
func (t *Topic) DropReplays(ctx context.Context, lists ...*[]event.SentRow) error {
	listed := map[event.RowID]bool{}
	for _, list := range lists {
		for _, s := range *list {
			listed[s.Row] = true
		}
	}
	if len(listed) == 0 || t.FindReplays == nil {
		return nil
	}
	replays, err := t.FindReplays(ctx, listed)
	if err != nil {
		return err
	}
	for _, list := range lists {
		*list = slices.DeleteFunc(*list, func(s event.SentRow) bool { return replays[s.Row] })
	}
	return nil
}

// IsOwn reports whether a stored identity is this table's, though its relay may have had other privileges.
func (t *Topic) IsOwn(table string) bool {
	return table == t.Table || t.Recognized.Load() && position.SameTable(table, t.Table)
}

// WithOwnEventIDs drops the rows whose event id is only the row's id, for progress that may be another table's. Such a row
// matches any table, and marking on that evidence could lose an event.
func (t *Topic) WithOwnEventIDs(rows []event.SentRow) []event.SentRow {
	return slices.DeleteFunc(rows, func(r event.SentRow) bool { return r.Event == event.HashEvent(t.EventIDPrefix+string(r.Row)) })
}
