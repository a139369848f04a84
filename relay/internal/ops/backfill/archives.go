package backfill

import (
	"fmt"
	"path/filepath"
	"slices"
	"strings"

	"github.com/postrider/postrider/internal/base/diagnosis"
	"github.com/postrider/postrider/relay/internal/retention/archive"
	"github.com/postrider/postrider/relay/internal/source/table/sqlstore"
	"github.com/postrider/postrider/relay/internal/store"
)

// archives gives each file to the outbox that wrote it. Another outbox's field rules could leak its payloads.
type archives struct {
	job    *Job
	owners map[string]string // by path
}

// of tells tables of the same name apart by the last part of their retention.archive_dir, which a copy of it usually keeps.
func (a *archives) of(cfg *store.Target, table *sqlstore.Admin) (own []archive.File, err error) {
	files, err := archive.Files(a.job.Archives)
	if err != nil {
		return nil, err
	}
	for _, file := range files {
		path, _ := filepath.Abs(file.Path)
		holds := func(o *store.Target) bool {
			dir := o.Retention.ArchiveDir
			return dir != "" && slices.Contains(strings.Split(path, string(filepath.Separator)), filepath.Base(dir))
		}
		if !file.IsOf(table) || !holds(cfg) && slices.ContainsFunc(a.job.Outboxes, holds) {
			continue
		}
		if other, taken := a.owners[file.Path]; taken && other != cfg.Outbox.Name {
			return nil, diagnosis.Conflict.New("archive "+file.Path, "could also be that of outbox "+other).
				Say("keep each outbox's files in a directory that is named like the last part of its retention.archive_dir, and make those differ")
		}
		own, a.owners[file.Path] = append(own, file), cfg.Outbox.Name
	}
	return own, nil
}

// warnOfUnread takes the files from before any outbox was read. A later one may hold rows that were read from their table.
func (a *archives) warnOfUnread(files []archive.File) {
	unread := slices.DeleteFunc(slices.Clone(files), func(f archive.File) bool { return a.owners[f.Path] != "" })
	if len(unread) > 0 {
		a.job.Warn(fmt.Sprintf("%d of the archive files were left out, such as %s, because they are of other tables", len(unread), unread[0].Path))
	} else if len(files) == 0 && len(a.job.Archives) > 0 {
		a.job.Warn("--archive has no *.jsonl.gz files")
	}
}
