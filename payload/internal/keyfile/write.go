package keyfile

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/tink-crypto/tink-go/v2/insecurecleartextkeyset"
	"github.com/tink-crypto/tink-go/v2/keyset"
)

// Create writes a keyset with one key, readable only by its owner. It never overwrites a file.
func Create(file string, kind Kind) (id uint32, err error) {
	handle, err := keyset.NewHandle(kind.template())
	if err != nil {
		return 0, err
	}
	err = writeNew(file, func() (*keyset.Handle, error) { return handle, nil })
	if errors.Is(err, fs.ErrExist) {
		return 0, fmt.Errorf("%s: %w", file, fs.ErrExist)
	}
	return handle.KeysetInfo().GetPrimaryKeyId(), err
}

// Add appends an encryption key that only decrypts until it is promoted.
func Add(file string) (id uint32, err error) {
	err = update(file, func(m *keyset.Manager) (err error) {
		id, err = m.Add(Encryption.template())
		return err
	})
	return id, err
}

// Promote makes a key the one that encrypts.
func Promote(file string, id uint32) error {
	return update(file, func(m *keyset.Manager) error {
		if m.SetPrimary(id) != nil {
			return fmt.Errorf("%s has no enabled key %d; see postrider keys list", file, id)
		}
		return nil
	})
}

// update replaces the file atomically. The temporary file doubles as a lock, so that concurrent updates
// cannot lose a key.
func update(file string, change func(*keyset.Manager) error) error {
	info, err := os.Stat(file)
	if err == nil {
		file, err = filepath.EvalSymlinks(file)
	}
	if err != nil {
		return fmt.Errorf("read key file: %w", err)
	}
	lock := file + ".lock"
	err = writeNew(lock, func() (*keyset.Handle, error) {
		handle, err := read(file)
		if err != nil {
			return nil, err
		}
		if !Encryption.matches(handle) {
			return nil, fmt.Errorf("%s does not hold encryption keys; to replace a hash key, which changes every hash, create a new file", file)
		}
		manager := keyset.NewManagerFromHandle(handle)
		if err := errors.Join(change(manager), os.Chmod(lock, info.Mode().Perm())); err != nil {
			return nil, err
		}
		return manager.Handle()
	})
	if errors.Is(err, fs.ErrExist) {
		return fmt.Errorf("another command is updating %s; if none is running, remove %s", file, lock)
	}
	if err != nil {
		return err
	}
	if err := os.Rename(lock, file); err != nil {
		return errors.Join(err, os.Remove(lock))
	}
	return nil
}

// writeNew creates the file before it calls contents, and removes it on failure.
func writeNew(file string, contents func() (*keyset.Handle, error)) error {
	f, err := os.OpenFile(file, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
	if err != nil {
		return fmt.Errorf("write key file: %w", err)
	}
	handle, err := contents()
	if err == nil {
		err = insecurecleartextkeyset.Write(handle, keyset.NewJSONWriter(f))
	}
	if err := errors.Join(err, f.Sync(), f.Close()); err != nil {
		return errors.Join(err, os.Remove(file))
	}
	return nil
}
