package erase

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"time"

	"github.com/postrider/postrider/internal/base/diagnosis"
	"github.com/postrider/postrider/internal/base/shellquote"
	"github.com/postrider/postrider/relay/internal/event"
	"github.com/postrider/postrider/relay/internal/retention/archive"
)

// archiveSearch is one pass over the archives.
type archiveSearch struct {
	*eraser
	res     *Result
	selects func(*event.EventRow) bool
	seen    map[string]bool // by real path
}

// archives rewrites those that were given. It only searches the configured directory, since nobody has asked for a change there.
func (e *eraser) archives(ctx context.Context, res *Result, selects func(*event.EventRow) bool) error {
	s := archiveSearch{eraser: e, res: res, selects: selects, seen: map[string]bool{}}
	for _, root := range e.Archives {
		if err := s.search(ctx, root, true); err != nil {
			return err
		}
	}
	return s.searchConfigured(ctx)
}

func (s archiveSearch) searchConfigured(ctx context.Context) error {
	dir := s.cfg.Retention.ArchiveDir
	if dir == "" {
		return nil
	}
	if _, err := os.Stat(dir); !errors.Is(err, fs.ErrNotExist) {
		return s.search(ctx, dir, false)
	}
	if len(s.Archives) == 0 && s.res.DryRun {
		s.Warn("retention.archive_dir does not exist here; if relays have archived events, repeat the command where their files are, with --archive")
	}
	return nil
}

func (s archiveSearch) search(ctx context.Context, root string, given bool) error {
	return archive.Each(root, func(file archive.File, err error) error {
		path := realPath(file.Path)
		if s.seen[path] || s.clean[path] {
			return nil
		}
		s.seen[path] = true
		s.Progress("archive files searched", int64(len(s.seen)))
		if err == nil {
			// One key can stand for different customers in two tables, so another table's file must be named.
			err = s.file(ctx, file, path, given, file.IsOf(s.table) || file.Path == root)
		}
		if problem := diagnosis.As(err); problem != nil && problem.Kind == diagnosis.Conflict && ctx.Err() == nil {
			s.res.remains(Remaining{File: file.Path, Reason: "cannot be searched (" + problem.Reason + "); replace it from a backup, or delete it"})
			return nil
		}
		return err
	})
}

func (s archiveSearch) file(ctx context.Context, file archive.File, path string, given, ours bool) error {
	if !file.HasKeys(s.table) {
		s.res.remains(Remaining{File: file.Path, Reason: "lacks this table's key columns; erase with the configuration that it was written under"})
		return nil
	}
	var found int64
	err := file.Events(ctx, s.table, func(row *event.EventRow) error {
		matches := row.Key != nil && *row.Key == s.Key && (s.AggregateType == "" || row.AggregateType == s.AggregateType)
		if matches && (!ours || s.selects(row)) {
			if found++; ours && row.State == event.StateSent {
				s.noteTopic(row, time.Now())
			}
		}
		return ctx.Err()
	})
	switch {
	case err != nil:
	case found == 0:
		s.clean[path] = true
	case !ours:
		s.res.remains(Remaining{File: file.Path, Reason: "has the key, but is of another table; if this one was renamed, pass the file itself as --archive"})
	case !given:
		s.res.remains(Remaining{File: file.Path, Reason: fmt.Sprint("has the key; add --archive ", shellquote.Word(s.cfg.Retention.ArchiveDir))})
	default:
		if !s.res.DryRun {
			found, err = file.Erase(ctx, s.table, func(row *event.EventRow) bool {
				return row.Key != nil && *row.Key == s.Key && s.types[row.AggregateType]
			})
		}
		if err == nil {
			s.res.ArchivedRows, s.res.Files = s.res.ArchivedRows+found, s.res.Files+1
		}
	}
	return err
}

func realPath(path string) string {
	if resolved, err := filepath.EvalSymlinks(path); err == nil {
		path = resolved
	}
	if absolute, err := filepath.Abs(path); err == nil {
		return absolute
	}
	return path
}
