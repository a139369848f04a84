package dev

import (
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/gofrs/flock"

	"github.com/postrider/postrider/internal/base/diagnosis"
)

// The directory is stored data. Later versions must open the one in tests/e2e/testdata/dev-format-1.
const (
	ConfigFile   = "postrider.yaml"
	databaseFile = "dev.db"
	identityFile = "dev.json"
	lockFile     = "dev.lock"
	historyFile  = "databases.json"
	rulesMarker  = "had-field-rules"
	lastSentFile = "last-sent" // Only 0.6.0 writes it.
	brokerDir    = "kafka"

	formatVersion = 1
)

type identity struct {
	Format int    `json:"format"`
	Name   string `json:"name"` // It is the outbox.name.
}

// directory is a data directory that this process has locked.
type directory struct {
	identity
	path string // It is absolute.
	lock *flock.Flock
}

func openDirectory(path string) (d *directory, err error) {
	d = &directory{}
	if d.path, err = filepath.Abs(path); err == nil {
		err = os.MkdirAll(d.path, 0o700)
	}
	var entries []fs.DirEntry
	if err == nil {
		entries, err = os.ReadDir(d.path)
	}
	if err != nil {
		return nil, d.unusable(err)
	}
	// With --dir . a project's own .gitignore and postrider.yaml would be overwritten.
	if len(entries) > 0 && !slices.ContainsFunc(entries, func(e fs.DirEntry) bool { return e.Name() == identityFile || e.Name() == lockFile && isEmpty(e) }) {
		return nil, d.refusal(diagnosis.Conflict, "has files that postrider dev did not create", "pass a new or empty directory with --dir")
	}
	d.lock = flock.New(d.file(lockFile))
	if locked, err := d.lock.TryLock(); err != nil {
		return nil, d.unusable(err)
	} else if !locked {
		return nil, d.refusal(diagnosis.Conflict, "is in use by another postrider dev", "stop that one, or give this one its own --dir and --kafka-listen")
	}
	if err := d.initialize(); err != nil {
		d.close()
		return nil, err
	}
	return d, nil
}

func isEmpty(e fs.DirEntry) bool {
	info, err := e.Info()
	return err == nil && info.Size() == 0
}

func (d *directory) initialize() error {
	stored, err := os.ReadFile(d.file(identityFile))
	if _, noBroker := os.Stat(d.file(brokerDir)); errors.Is(err, fs.ErrNotExist) && noBroker != nil {
		stored, _ = json.Marshal(identity{formatVersion, "dev-" + strings.ToLower(rand.Text()[:8])}) // This type cannot fail.
		if err = d.write(identityFile, string(stored)+"\n"); err != nil {
			return err
		}
	}
	switch {
	case err != nil:
		return d.damaged(err)
	case json.Unmarshal(stored, &d.identity) != nil, d.Format < 1, d.Name == "":
		return d.refusal(diagnosis.Conflict, "is damaged or is not that of postrider dev: "+identityFile+" is invalid", "pass a new directory with --dir")
	case d.Format > formatVersion:
		return d.refusal(diagnosis.Conflict, fmt.Sprintf("has format %d, but this version reads format %d", d.Format, formatVersion), "upgrade Postrider, or pass a new directory with --dir")
	}
	if err := os.Chmod(d.path, 0o700); err != nil {
		return d.unusable(err)
	}
	return d.write(".gitignore", "*\n")
}

// isGone reports whether the directory has been deleted or moved since it was opened. Another dev may have made a new one.
func (d *directory) isGone() bool {
	var now identity
	stored, err := os.ReadFile(d.file(identityFile))
	return errors.Is(err, fs.ErrNotExist) || json.Unmarshal(stored, &now) == nil && now != d.identity
}

// removeRemains deletes what the broker has written after the directory's deletion, which the next start would refuse.
func (d *directory) removeRemains() {
	if entries, _ := os.ReadDir(d.path); len(entries) == 1 && entries[0].Name() == brokerDir {
		_ = os.RemoveAll(d.path)
	}
}

func (d *directory) goneError() error {
	return d.refusal(diagnosis.NotFound, "was deleted while postrider dev was running, and with it the broker's records", "start postrider dev again")
}

func (d *directory) close() { _ = d.lock.Close() }

func (d *directory) file(name string) string { return filepath.Join(d.path, name) }

// write replaces a file in one step, because another command may be reading it.
func (d *directory) write(name, text string) error {
	err := os.WriteFile(d.file(name+".new"), []byte(text), 0o600)
	if err == nil {
		err = os.Rename(d.file(name+".new"), d.file(name))
	}
	if err != nil {
		return d.unusable(err)
	}
	return nil
}

func (d *directory) remove(name string) error {
	if err := os.Remove(d.file(name)); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return d.unusable(err)
	}
	return nil
}

func (d *directory) refusal(kind diagnosis.Kind, reason, fix string) error {
	return kind.New("directory "+d.path, reason).Say(fix)
}

func (d *directory) unusable(cause error) error {
	kind := diagnosis.Usage
	if errors.Is(cause, fs.ErrPermission) {
		kind = diagnosis.Permission
	}
	return d.refusal(kind, cause.Error(), "pass a directory that this user can write to with --dir")
}

func (d *directory) damaged(cause error) error {
	if errors.Is(cause, fs.ErrPermission) {
		return d.unusable(cause)
	}
	return d.refusal(diagnosis.Conflict, "is damaged: "+cause.Error(),
		"delete it to start afresh, which loses its topics, its group offsets and "+databaseFile+"\nor pass a new directory with --dir")
}
