package settings

import (
	"crypto/sha256"
	"fmt"
	"maps"
	"strings"
	"sync"
	"weak"
)

// Logins lets Configs with equal credentials share a token. The zero value is ready for use.
type Logins struct {
	mu sync.Mutex
	// Hashes and weak pointers keep a password from outliving its rotation here.
	inUse map[[sha256.Size]byte]weak.Pointer[Config]
}

// share returns a Config in use that has the credentials of these properties, or else parsed. l may be nil.
func (l *Logins) share(properties map[string]string, parsed *Config) *Config {
	if l == nil {
		return parsed
	}
	credentials := maps.Clone(properties)
	maps.DeleteFunc(credentials, func(name, _ string) bool {
		return !strings.HasPrefix(name, "ssl.") && !strings.HasPrefix(name, "sasl.")
	})
	key := sha256.Sum256(fmt.Appendf(nil, "%s %q", parsed.Protocol, credentials))
	l.mu.Lock()
	defer l.mu.Unlock()
	if earlier := l.inUse[key].Value(); earlier != nil {
		return earlier
	}
	if l.inUse == nil {
		l.inUse = map[[sha256.Size]byte]weak.Pointer[Config]{}
	}
	l.inUse[key] = weak.Make(parsed)
	return parsed
}
