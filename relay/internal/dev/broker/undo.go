package broker

import (
	"encoding/json"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"sync"

	"github.com/twmb/franz-go/pkg/kmsg"
)

const (
	undoFile    = "undo.json"
	groupsLog   = "groups.log"
	producerLog = "pids.log"
)

// undoLog makes a commit atomic. kfake writes a marker to each partition, then the offsets, and last a line of the producer log.
// A kill in between would commit some of a relay's events without its progress, or the reverse.
//
// So the files' sizes are saved before a commit, and removed before the next request. If they are still there at a start and the
// producer log has not grown, the commit was not finished, and no client has seen any of it.
type undoLog struct {
	dir string

	mu            sync.Mutex
	saved, closed bool
}

func (u *undoLog) before(req kmsg.Request) error {
	u.mu.Lock()
	defer u.mu.Unlock()
	if err := u.discard(); err != nil {
		return err
	}
	if end, ok := req.(*kmsg.EndTxnRequest); !ok || !end.Commit || u.dir == "" {
		return nil
	}
	if u.closed {
		return errors.New("the broker is stopping")
	}
	sizes, err := fileSizes(u.dir)
	if err != nil {
		return err
	}
	text, _ := json.Marshal(sizes) // This type cannot fail.
	u.saved = true
	return os.WriteFile(filepath.Join(u.dir, undoFile), text, 0o600)
}

func (u *undoLog) discard() (err error) {
	if u.saved {
		err = remove(filepath.Join(u.dir, undoFile))
		u.saved = err != nil
	}
	return err
}

// close must precede a clean stop, which rewrites the logs.
func (u *undoLog) close() {
	u.mu.Lock()
	defer u.mu.Unlock()
	u.closed = true
	_ = u.discard()
}

// fileSizes returns those of the files that a commit appends to.
func fileSizes(dir string) (map[string]int64, error) {
	root := os.DirFS(dir)
	segments, _ := fs.Glob(root, "partitions/*/[0-9]*") // These are the segments and their indexes.
	sizes := map[string]int64{}
	for _, name := range append(segments, groupsLog, producerLog) {
		info, err := fs.Stat(root, name)
		if err != nil {
			return nil, err
		}
		sizes[name] = info.Size()
	}
	return sizes, nil
}

// undoCommit takes back an unfinished commit, which leaves its transaction open. It can be interrupted and repeated.
func undoCommit(dir string) error {
	text, err := os.ReadFile(filepath.Join(dir, undoFile))
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	} else if err != nil {
		return err
	}
	now, err := fileSizes(dir)
	if err != nil {
		return err
	}
	// If the sizes are incomplete, the commit had not begun.
	if before := map[string]int64{}; json.Unmarshal(text, &before) == nil && before[producerLog] == now[producerLog] {
		for name, size := range now {
			if size > before[name] {
				err = errors.Join(err, os.Truncate(filepath.Join(dir, name), before[name]))
			}
		}
	}
	if err != nil {
		return err
	}
	return remove(filepath.Join(dir, undoFile))
}

func remove(path string) error {
	if err := os.Remove(path); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return nil
}
