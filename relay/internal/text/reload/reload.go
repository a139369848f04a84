// Package reload rereads credential and certificate files, so that they can be rotated without a restart.
//
// Files are opened by path whenever a connection or request needs them. Nothing is watched, so it does not matter
// whether a file is overwritten, renamed or replaced through a symbolic link, as in Kubernetes. While a file is missing
// or invalid, its last valid value applies. The package starts no goroutine.
package reload

import (
	"cmp"
	"crypto/sha256"
	"log/slog"
	"strings"
	"sync"
	"sync/atomic"
)

var logger atomic.Pointer[slog.Logger]

// SetLogger says where the process reports files that have become invalid.
func SetLogger(log *slog.Logger) { logger.Store(log) }

// Value remembers the last valid result of reading some files.
type Value[T any] struct {
	Name string       // a plural for the log, such as "CA certificates"
	Log  *slog.Logger // if nil, that of SetLogger

	mu       sync.Mutex
	last     T
	valid    bool
	reported string
}

// Get calls read with the last valid value, and returns that value if read fails. It logs each failure once, and
// returns an error only if read has never succeeded.
func (v *Value[T]) Get(read func(last T) (T, error)) (T, error) {
	v.mu.Lock()
	defer v.mu.Unlock()
	next, err := read(v.last)
	switch {
	case err == nil:
		v.last, v.valid, v.reported = next, true, ""
	case !v.valid:
		return v.last, err
	case err.Error() != v.reported:
		v.reported = err.Error()
		if log := cmp.Or(v.Log, logger.Load()); log != nil {
			log.Warn("cannot reload the "+v.Name+"; keeping the previous ones", "error", err)
		}
	}
	return v.last, nil
}

var shared sync.Map

// Shared returns the process's Value for a name and a key, which must identify everything that is read. It outlives
// stores and clients, which a relay opens again after an outage.
func Shared[T any](name string, key ...string) *Value[T] {
	type id struct { // Each T has its own id type, so keys of different types never collide.
		name string
		key  [sha256.Size]byte // A key may hold a password, which must not outlive its rotation here.
	}
	v, _ := shared.LoadOrStore(id{name, sha256.Sum256([]byte(strings.Join(key, "\x00")))}, &Value[T]{Name: name})
	return v.(*Value[T])
}
