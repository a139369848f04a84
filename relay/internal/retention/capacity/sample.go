package capacity

import (
	"context"
	"fmt"
	"regexp"

	"github.com/postrider/postrider/relay/internal/source/table/sqlstore"
)

const (
	rateRows = 100_000
	sizeRows = 1000
	// minTableBytes is the size below which preallocated pages distort the bytes per row.
	minTableBytes = 8 << 20
)

// Sample describes the newest rows of a live table.
type Sample struct {
	Rows       float64 `json:"rows"`
	Seconds    float64 `json:"seconds"` // from the oldest of them until now; 0 without creation times
	Size       float64 `json:"event_bytes"`
	TableRows  float64 `json:"table_rows"` // from statistics for a large table; 0 if unknown
	TableBytes float64 `json:"table_bytes"`
}

// RowBytes returns the measured disk space per row, or 0 if the table is too small to tell.
func (s *Sample) RowBytes() float64 {
	// A table far larger than its rows is mostly free space left by pruning.
	const maxOverhead = 10
	if s.TableBytes < minTableBytes || s.TableRows < sizeRows || s.TableBytes > maxOverhead*s.TableRows*(s.Size+recordOverhead) {
		return 0
	}
	return s.TableBytes / s.TableRows
}

// Measure samples a bounded number of the newest rows.
func Measure(ctx context.Context, a *sqlstore.Admin, tableBytes int64) (*Sample, error) {
	query := func(outer, inner string, limit int, into ...*float64) error {
		rows, err := a.Query(ctx, fmt.Sprintf("SELECT %s FROM (SELECT %s AS sampled FROM %s ORDER BY %s LIMIT %d) s",
			outer, inner, a.Table, a.NewestFirst(), limit))
		if err != nil {
			return fmt.Errorf("sample table %s: %w", a.Name, err)
		}
		for i, cell := range rows[0] {
			if cell.Valid {
				*into[i] = number(cell.String)
			}
		}
		return nil
	}
	created := "0"
	if a.Columns.CreatedAt != "" {
		created = a.Micros(a.Columns.CreatedAt)
	}
	s := &Sample{}
	var oldest, newest, now float64
	if err := query("count(*), min(sampled), max(sampled), "+a.Now, created, rateRows,
		&s.Rows, &oldest, &newest, &now); err != nil {
		return nil, err
	}
	total := s.Rows
	if total < rateRows {
		// The sample reached the start of the table, where dead rows outlive their pruned neighbours.
		if err := query("count(*), min(sampled)", created, int(total)-int(total)/10, &s.Rows, &oldest); err != nil {
			return nil, err
		}
	}
	if oldest > 0 {
		s.Seconds = max(1, (max(now, newest)-oldest)/1e6)
	}
	if err := query("round(avg(sampled))", a.EventSize(), sizeRows, &s.Size); err != nil {
		return nil, err
	}
	if a.DB().Traits().Embedded { // its size covers every table in the file
		return s, nil
	}
	s.TableRows, s.TableBytes = total, float64(tableBytes)
	if s.Rows == rateRows {
		n, err := estimateRows(ctx, a)
		if err != nil {
			return nil, fmt.Errorf("estimate the rows of %s: %w", a.Name, err)
		}
		if s.TableRows = n; n < s.Rows { // the statistics are out of date
			s.TableRows = 0
		}
	}
	return s, nil
}

var planRows = regexp.MustCompile(`"(?:Plan Rows|rows|rows_examined_per_scan|estimated_rows)": ([0-9.e+]+)`)

// estimateRows asks the planner. The range of ids would not do, because ids can have large gaps.
func estimateRows(ctx context.Context, a *sqlstore.Admin) (float64, error) {
	rows, err := a.Query(ctx, a.DB().Explain()+" SELECT 1 FROM "+a.Table)
	if err != nil {
		return 0, err
	}
	if m := planRows.FindStringSubmatch(rows[0][0].String); m != nil {
		return number(m[1]), nil
	}
	return 0, nil
}
