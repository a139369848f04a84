package archive

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/postrider/postrider/internal/base/diagnosis"
	"github.com/postrider/postrider/relay/internal/event"
	"github.com/postrider/postrider/relay/internal/source/table/sqlstore"
)

// Each visits a file, or the archive files below a directory. Unlike Files, it leaves it to visit what an unreadable one means.
func Each(root string, visit func(File, error) error) error {
	return walk(root, func(path string, err error) error {
		file := File{Path: path}
		if err == nil {
			file.header, err = file.decode(func(record) error { return errStop })
		}
		if err != nil && !errors.Is(err, errStop) {
			return visit(file, unreadable(path, err))
		}
		return visit(file, nil)
	})
}

// HasKeys reports whether the file has the columns that the table's keys are read from. Otherwise no row of it would seem to have one.
func (f File) HasKeys(a *sqlstore.Admin) bool {
	names := slices.DeleteFunc([]string{a.Columns.MessageKey, a.Columns.AggregateID}, func(name string) bool { return name == "" })
	return len(names) == 0 || slices.ContainsFunc(f.header.Columns, func(c column) bool { return slices.Contains(names, c.Name) })
}

// Erase replaces the file with one that lacks the matching rows, and returns their number. It keeps its name and its mode, so
// that a mirror of the directory loses the rows too. The caller holds the retention lock.
func (f File) Erase(ctx context.Context, a *sqlstore.Admin, matches func(*event.EventRow) bool) (erased int64, err error) {
	var drop []bool
	err = f.Events(ctx, a, func(row *event.EventRow) error {
		if drop = append(drop, matches(row)); drop[len(drop)-1] {
			erased++
		}
		return ctx.Err()
	})
	if err != nil || erased == 0 {
		return 0, err
	}
	if err := f.rewrite(drop); err != nil {
		return 0, &diagnosis.Diagnosis{Thing: "archive " + f.Path, Reason: "cannot be rewritten: " + err.Error(), Err: err,
			Fix: diagnosis.Say("check the free space and permissions of its directory, and repeat the command")}
	}
	return erased, nil
}

func (f File) rewrite(drop []bool) error {
	path, err := filepath.EvalSymlinks(f.Path) // Replacing a link would leave the rows in its target.
	if err != nil {
		return err
	}
	info, err := os.Stat(path)
	if err != nil {
		return err
	}
	d := directory{filepath.Dir(path), (*os.File).Sync}
	partial, _, err := d.writePartial(d.path, f.header, func(emit func(record) error) error {
		n := 0
		_, err := f.decode(func(r record) error {
			if n++; n > len(drop) || drop[n-1] {
				return nil
			}
			return emit(r)
		})
		if err == nil && n != len(drop) {
			return errors.New("it has changed meanwhile")
		}
		return err
	})
	defer func() { _ = os.Remove(partial) }()
	if err == nil {
		err = os.Chmod(partial, info.Mode().Perm())
	}
	if err == nil {
		err = os.Rename(partial, path)
	}
	if err != nil {
		return err
	}
	return d.syncDir(d.path)
}

// RemovePartial deletes the temporary files that killed processes have left below root. They hold rows that are also in the
// table or in a finished file. The caller holds the retention lock.
func RemovePartial(root string) error {
	if info, err := os.Stat(root); err != nil || !info.IsDir() {
		return err
	}
	return filepath.WalkDir(root+string(filepath.Separator), func(path string, e fs.DirEntry, err error) error {
		if err != nil || !e.Type().IsRegular() || !strings.HasPrefix(e.Name(), tempPrefix) { // Each reports an unreadable directory.
			return nil
		}
		if err := os.Remove(path); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return fmt.Errorf("remove an unfinished archive: %w", err)
		}
		return nil
	})
}
