package archive

import (
	"context"
	"errors"
	"fmt"
	"io"
	"math"
	"os"
	"slices"
	"strconv"

	"github.com/postrider/postrider/internal/base/diagnosis"
	"github.com/postrider/postrider/relay/internal/event"
	"github.com/postrider/postrider/relay/internal/source/table/sqlstore"
)

const (
	maxProblems = 100
	// maxParams bounds the values of one INSERT, well below the limit of every database.
	maxParams = 4000
)

// Options controls Restore.
type Options struct {
	DryRun      bool
	IncludeDead bool // restore dead rows too, as SENT
}

// Result counts what Restore did, or would do in a dry run.
type Result struct {
	DryRun       bool      `json:"dry_run"`
	Files        int       `json:"files"`
	SkippedFiles int       `json:"skipped_files"`
	Tables       []string  `json:"source_tables"`
	Restored     int       `json:"restored"`
	RestoredDead int       `json:"restored_dead"` // part of Restored
	Present      int       `json:"already_present"`
	SkippedDead  int       `json:"skipped_dead"`
	Collisions   int       `json:"collisions"`
	Problems     []Problem `json:"problems"` // the first maxProblems files and the first maxProblems rows
}

// Problem is a file or row that could not be restored.
type Problem struct {
	File   string `json:"file"`
	Row    string `json:"row,omitempty"`
	Reason string `json:"reason"`
}

type restorer struct {
	*table
	options Options
	result  Result
}

// Restore inserts the rows of archive files, or of directories of them, as SENT. It never changes an existing row.
// Unusable files and colliding rows are skipped and reported in the result, which is also valid after an error.
func Restore(ctx context.Context, a *sqlstore.Admin, paths []string, o Options) (Result, error) {
	if !a.KeepsSent() {
		return Result{}, diagnosis.Usage.New("table "+a.Name,
			"cannot record rows as sent, so restored rows would be published again").
			Say("restore into a table with outbox.columns.status and outbox.states.sent, or with outbox.columns.sent_at")
	}
	t, err := describe(ctx, a)
	if err != nil {
		return Result{}, err
	}
	r := &restorer{t, o, Result{DryRun: o.DryRun, Tables: []string{}, Problems: []Problem{}}}
	for _, root := range paths {
		err := walk(root, func(path string, err error) error {
			r.result.Files++
			if err != nil {
				r.skipFile(path, err)
			} else if err := r.file(ctx, path); err != nil {
				return fmt.Errorf("restore %q: %w; it is safe to repeat the command", path, err)
			}
			return nil
		})
		if err != nil {
			return r.result, err
		}
	}
	return r.result, nil
}

func (r *restorer) skipFile(path string, why error) {
	if r.result.SkippedFiles++; r.result.SkippedFiles <= maxProblems {
		r.result.Problems = append(r.result.Problems, Problem{File: path, Reason: why.Error()})
	}
}

// file reads a file twice, so that no row of a damaged one is inserted.
func (r *restorer) file(ctx context.Context, path string) error {
	f, err := os.Open(path)
	if err != nil {
		r.skipFile(path, err)
		return nil
	}
	defer func() { _ = f.Close() }()
	lowest, highest := int64(math.MaxInt64), int64(0)
	h, err := decode(f, func(row record) error {
		id, err := strconv.ParseInt(row.Row, 10, 64) // used on PostgreSQL, where it fits
		if r.IntegerIDs() && errors.Is(err, strconv.ErrSyntax) {
			return errors.New("its row ids are not integers; check outbox.table and outbox.columns.id")
		}
		lowest, highest = min(lowest, id), max(highest, id)
		return ctx.Err()
	})
	if ctx.Err() != nil {
		return ctx.Err()
	}
	var columns []column
	if err == nil {
		columns, err = r.targets(h)
	}
	if err != nil {
		r.skipFile(path, err)
		return nil
	}
	if lowest == math.MaxInt64 && highest == 0 { // An erasure has emptied it.
		return nil
	}
	if r.IntegerIDs() {
		// A sequence that is advanced past the last partition would fail every writer.
		for _, id := range []int64{min(lowest, highest), highest} {
			if lacks, err := r.sql.LacksPartition(ctx, r.Query, r.Name, r.Columns.ID, id); err != nil {
				return fmt.Errorf("check the partitions: %w", err)
			} else if lacks {
				r.skipFile(path, fmt.Errorf("table %s has no partition for id %d; restore into an unpartitioned table", r.Name, id))
				return nil
			}
		}
	}
	if !slices.Contains(r.result.Tables, h.Table) {
		r.result.Tables = append(r.result.Tables, h.Table)
	}
	if !r.options.DryRun && r.IntegerIDs() {
		if err := r.sql.ReserveID(ctx, r.Query, r.Exec, r.Name, r.Columns.ID, highest); err != nil {
			return fmt.Errorf("advance the id sequence to %d: %w", highest, err)
		}
	}
	if _, err := f.Seek(0, io.SeekStart); err != nil {
		return err
	}
	var rows []record
	size := 0
	_, err = decode(f, func(row record) error {
		n := len(row.Row)
		for _, v := range row.Values {
			if v != nil {
				n += len(*v)
			}
		}
		if size+n > chunkBytes || len(rows)*len(h.Columns) >= maxParams {
			if err := r.batch(ctx, path, columns, rows); err != nil {
				return err
			}
			rows, size = nil, 0
		}
		rows, size = append(rows, row), size+n
		return nil
	})
	if err != nil {
		return err
	}
	return r.batch(ctx, path, columns, rows)
}

// targets returns the table's columns that take their value from the file.
func (r *restorer) targets(h header) (columns []column, err error) {
	if h.Engine != r.Engine {
		return nil, fmt.Errorf("archived from %q; restore it into the same kind of database", h.Engine)
	}
	for _, name := range r.IDColumns() {
		if _, ok := find(h.Columns, name); !ok {
			return nil, fmt.Errorf("has no column %q; check outbox.table and outbox.columns.id", name)
		}
	}
	for _, archived := range h.Columns {
		c, ok := find(r.columns, archived.Name)
		if !ok {
			return nil, fmt.Errorf("table %s has no column %q; add it, or check outbox.table", r.Name, archived.Name)
		}
		if !c.Generated && c.Name != r.marker() {
			columns = append(columns, c)
		}
	}
	return columns, nil
}

func (r *restorer) batch(ctx context.Context, path string, columns []column, rows []record) error {
	if len(rows) == 0 {
		return nil
	}
	id, eventID := r.IDColumns(), []string{r.Columns.EventID}
	content := eventID // tells apart two events with the same id
	if _, ok := rows[0].Values[eventID[0]]; !ok || slices.Equal(eventID, id) {
		eventID, content = nil, r.PayloadColumns()
	}
	identity := slices.Concat(id, content)
	byID, err := r.lookUp(ctx, id, identity, rows)
	if err != nil {
		return err
	}
	byEventID, err := r.lookUp(ctx, eventID, identity, rows)
	if err != nil {
		return err
	}
	collide := func(row record, reason string) {
		if r.result.Collisions++; r.result.Collisions <= maxProblems {
			r.result.Problems = append(r.result.Problems, Problem{path, row.Row, reason})
		}
	}
	var missing, present []record
	dead := 0
	for _, row := range rows {
		existing, idTaken := byID[row.key(id)]
		other, eventTaken := byEventID[row.key(eventID)]
		switch {
		case idTaken && existing.key(content) == row.key(content):
			r.result.Present++
			present = append(present, row)
		case row.State == event.StateDead && !r.options.IncludeDead:
			r.result.SkippedDead++
		case idTaken:
			collide(row, "its id belongs to a different event")
		case eventTaken:
			collide(row, "its event id belongs to row "+other.Row)
		default:
			missing = append(missing, row)
			if row.State == event.StateDead {
				dead++
			}
		}
	}
	if !r.options.DryRun && len(missing) > 0 {
		if err := r.insert(ctx, columns, missing); err != nil {
			return err
		}
	}
	r.result.Restored += len(missing)
	r.result.RestoredDead += dead
	if r.options.DryRun {
		return nil
	}
	return r.noteTopics(ctx, append(missing, present...)) // an interrupted restore may have inserted those present
}
