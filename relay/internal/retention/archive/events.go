package archive

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"

	"github.com/postrider/postrider/internal/base/diagnosis"
	"github.com/postrider/postrider/relay/internal/event"
	"github.com/postrider/postrider/relay/internal/source/table/sqlstore"
)

// File is an archive file whose first line has been read.
type File struct {
	Path   string
	header header
}

// Files lists archive files, or those in directories.
func Files(paths []string) (files []File, err error) {
	for _, root := range paths {
		err := Each(root, func(file File, err error) error {
			files = append(files, file)
			return err
		})
		if err != nil {
			return nil, err
		}
	}
	return files, nil
}

var errStop = errors.New("stop reading")

func unreadable(path string, err error) error {
	return diagnosis.Conflict.New("archive "+path, err.Error()).Say("replace it from a backup, or move it away")
}

func (f File) decode(each func(record) error) (header, error) {
	opened, err := os.Open(f.Path)
	if err != nil {
		return header{}, err
	}
	defer func() { _ = opened.Close() }()
	return decode(opened, each)
}

// IsOf reports whether the file's rows come from a table with this name.
func (f File) IsOf(a *sqlstore.Admin) bool {
	return f.header.Engine == a.Engine && f.header.Table == a.Name
}

// Events visits the file's rows as the table would show them. The checksum comes last, so they are trustworthy only once it
// has returned nil. A column that the table has gained since is NULL.
func (f File) Events(ctx context.Context, a *sqlstore.Admin, visit func(*event.EventRow) error) error {
	for _, name := range a.PayloadColumns() { // Every event would be a tombstone.
		if !slices.ContainsFunc(f.header.Columns, func(c column) bool { return c.Name == name }) {
			return unreadable(f.Path, fmt.Errorf("has no column %q", name))
		}
	}
	var failure error
	_, err := f.decode(func(r record) error {
		var row event.EventRow
		row, failure = a.ReadArchived(ctx, func(column string) ([]byte, bool) {
			if v := r.Values[column]; v != nil {
				return []byte(*v), r.Storage[column] == "blob"
			}
			return nil, false
		})
		if row.Row, row.State = event.RowID(r.Row), r.State; r.Topic != "" {
			row.Topic = r.Topic
		}
		if failure == nil {
			failure = visit(&row)
		}
		return failure
	})
	if err != nil && failure == nil {
		return unreadable(f.Path, err)
	}
	return err
}
