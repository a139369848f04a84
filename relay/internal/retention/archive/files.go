package archive

import (
	"bytes"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"time"
)

const (
	tempDir    = ".tmp"
	tempPrefix = "postrider-partial-"
	// staleAfter is the age from which a temporary file is assumed to be left by a killed process.
	staleAfter = time.Hour
)

// directory is the root of an archive. Tests replace sync to inject disk faults.
type directory struct {
	path string
	sync func(*os.File) error
}

// write stores one file durably. Only a complete, verified file ever has an archive name.
func (d directory) write(name string, h header, rows source) error {
	temp := filepath.Join(d.path, tempDir)
	if err := d.mkdir(temp); err != nil {
		return err
	}
	removeStale(temp)
	partial, sum, err := d.writePartial(temp, h, rows)
	defer func() { _ = os.Remove(partial) }()
	if err != nil {
		return err
	}
	hour := filepath.Join(d.path, time.Now().UTC().Format("2006-01-02T15"))
	if err := os.MkdirAll(hour, 0o700); err != nil {
		return err
	}
	// With the hash in the name, a batch whose delete keeps failing replaces its own file and no other.
	if err := os.Rename(partial, filepath.Join(hour, fmt.Sprintf("%s-%x%s", name, sum[:12], extension))); err != nil {
		return err
	}
	return errors.Join(d.syncDir(hour), d.syncDir(d.path))
}

// writePartial writes, syncs and verifies a temporary file in dir. The caller renames or removes it, also after an error.
func (d directory) writePartial(dir string, h header, rows source) (path string, sum []byte, err error) {
	f, err := os.CreateTemp(dir, tempPrefix)
	if err != nil {
		return "", nil, err
	}
	defer func() { _ = f.Close() }()
	hash := sha256.New()
	if err := encode(io.MultiWriter(f, hash), h, rows); err != nil {
		return f.Name(), nil, err
	}
	if err := errors.Join(d.sync(f), f.Close()); err != nil {
		return f.Name(), nil, err
	}
	sum = hash.Sum(nil)
	if err := verify(f.Name(), sum); err != nil {
		return f.Name(), nil, fmt.Errorf("verify the written file: %w", err)
	}
	return f.Name(), sum, nil
}

func verify(path string, sum []byte) error {
	f, err := os.Open(path)
	if err != nil {
		return err
	}
	defer func() { _ = f.Close() }()
	hash := sha256.New()
	if _, err := decode(io.TeeReader(f, hash), func(record) error { return nil }); err != nil {
		return err
	}
	if !bytes.Equal(hash.Sum(nil), sum) {
		return errors.New("checksum mismatch")
	}
	return nil
}

// mkdir is os.MkdirAll with each new directory entry synced.
func (d directory) mkdir(path string) error {
	parent := filepath.Dir(path)
	if _, err := os.Stat(path); !errors.Is(err, fs.ErrNotExist) || parent == path {
		return err
	}
	if err := d.mkdir(parent); err != nil {
		return err
	}
	if err := os.MkdirAll(path, 0o700); err != nil {
		return err
	}
	return d.syncDir(parent)
}

func (d directory) syncDir(path string) error {
	if runtime.GOOS == "windows" { // cannot sync a directory opened for reading
		return nil
	}
	f, err := os.Open(path)
	if err != nil {
		return err
	}
	return errors.Join(d.sync(f), f.Close())
}

// removeStale is best effort: a leftover only wastes space, and its rows were not deleted.
func removeStale(dir string) {
	entries, _ := os.ReadDir(dir)
	for _, e := range entries {
		if info, err := e.Info(); err == nil && strings.HasPrefix(e.Name(), tempPrefix) && time.Since(info.ModTime()) > staleAfter {
			_ = os.Remove(filepath.Join(dir, e.Name()))
		}
	}
}

// walk visits path if it is a file, and otherwise the archive files and unreadable directories below it.
func walk(path string, visit func(path string, err error) error) error {
	if info, err := os.Stat(path); err != nil || !info.IsDir() {
		return visit(path, err)
	}
	// The separator makes WalkDir follow a root that is a symbolic link.
	return filepath.WalkDir(path+string(filepath.Separator), func(path string, e fs.DirEntry, err error) error {
		switch {
		case err == nil && e.IsDir() && e.Name() == "lost+found":
			return fs.SkipDir
		case err != nil || !e.IsDir() && strings.HasSuffix(path, extension):
			return visit(path, err)
		}
		return nil
	})
}
