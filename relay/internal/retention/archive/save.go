package archive

import (
	"cmp"
	"context"
	"fmt"
	"os"
	"regexp"
	"strconv"

	"github.com/postrider/postrider/relay/internal/event"
	"github.com/postrider/postrider/relay/internal/source/db"
	"github.com/postrider/postrider/relay/internal/source/table/sqlstore"
)

// Save writes the sent and dead rows that match where to a new file below dir. It returns their row ids once the
// file is durable and verified; only these rows may be deleted. topics has the redirects that the table does not know.
func Save(ctx context.Context, a *sqlstore.Admin, dir, where string, topics map[event.RowID]string) (ids []string, err error) {
	t, err := describe(ctx, a) // for each batch, so that a column added meanwhile is not lost
	if err != nil {
		return nil, err
	}
	chunks, err := t.chunks(ctx, where)
	if err != nil || len(chunks) == 0 {
		return nil, err
	}
	var readErr error
	rows := func(emit func(record) error) error {
		for _, chunk := range chunks {
			var noted map[event.RowID]string
			if noted, readErr = a.NotedTopics(ctx, chunk); readErr != nil {
				return readErr
			}
			var rows []db.Row
			rows, readErr = a.Query(ctx, fmt.Sprintf("SELECT %s, CASE WHEN %s THEN 1 END, %s FROM %s WHERE %s AND (%s)",
				a.Row, a.Sent(), t.selectList(t.columns), a.Table, a.RowIn(chunk), where))
			if readErr != nil {
				return readErr
			}
			for _, row := range rows {
				r := t.scan(t.columns, row[2:])
				r.Row, r.State = row[0].String, event.StateDead
				r.Topic = cmp.Or(topics[event.RowID(r.Row)], noted[event.RowID(r.Row)])
				if row[1].Valid {
					r.State = event.StateSent
				}
				if err := emit(r); err != nil {
					return err
				}
				ids = append(ids, r.Row)
			}
		}
		return nil
	}
	last := chunks[len(chunks)-1]
	name := fmt.Sprintf("%020s-%020s", namePart(chunks[0][0]), namePart(last[len(last)-1]))
	if err := (directory{dir, (*os.File).Sync}).write(name, header{Engine: a.Engine, Table: a.Name, Columns: t.columns}, rows); err != nil {
		return nil, cmp.Or(readErr, fmt.Errorf("cannot write the archive, so the rows were kept: %w; check the free space and permissions of retention.archive_dir", err))
	}
	return ids, nil
}

var unsafeInName = regexp.MustCompile(`[^0-9A-Za-z-]`)

// namePart makes a row id, which may be any text, fit into a file name.
func namePart(id string) string { return fmt.Sprintf("%.40s", unsafeInName.ReplaceAllString(id, "_")) }

// chunks groups the ids of the matching rows by the memory that reading them takes.
func (t *table) chunks(ctx context.Context, where string) (chunks [][]string, err error) {
	const valueOverhead = 64
	size := strconv.Itoa(valueOverhead * len(t.columns))
	for _, c := range t.columns {
		value, _ := t.sql.Export(c)
		size += " + coalesce(octet_length(" + value + "), 0)"
	}
	rows, err := t.Query(ctx, fmt.Sprintf("SELECT %s, %s FROM %s WHERE %s ORDER BY 1", t.Row, size, t.Table, where))
	if err != nil {
		return nil, fmt.Errorf("read the rows to archive: %w", err)
	}
	free := 0
	for _, r := range rows {
		n, err := strconv.Atoi(r[1].String)
		if err != nil {
			return nil, fmt.Errorf("read the size of row %s: %w", r[0].String, err)
		}
		if n > free {
			chunks, free = append(chunks, nil), chunkBytes
		}
		free -= n
		chunks[len(chunks)-1] = append(chunks[len(chunks)-1], r[0].String)
	}
	return chunks, nil
}
