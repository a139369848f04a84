package access

import (
	"cmp"
	"crypto/hmac"
	"crypto/rand"
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"maps"
	"net/http"
	"strconv"
	"strings"
	"sync"
	"time"
)

const (
	sessionLifetime = 12 * time.Hour
	maxRevocations  = 100_000
)

// session is signed with its token. It therefore works on every replica, survives restarts, and ends when the
// token is removed.
type session struct {
	id      string
	expires int64 // Unix time
	token   token
}

func (s session) sign(purpose string) string {
	mac := hmac.New(sha256.New, s.token.digest[:])
	mac.Write(fmt.Appendf(nil, "%s.%s.%d", purpose, s.id, s.expires))
	return hex.EncodeToString(mac.Sum(nil))
}

// SignIn exchanges a token for a session cookie.
func (c *Control) SignIn(w http.ResponseWriter, r *http.Request, secret string) error {
	return c.signIn(w, r, secret, c.tokens())
}

// SignInByLink accepts only generated tokens, because URLs end up in browser histories and proxy logs.
func (c *Control) SignInByLink(w http.ResponseWriter, r *http.Request, secret string) error {
	return c.signIn(w, r, secret, c.generated)
}

func (c *Control) signIn(w http.ResponseWriter, r *http.Request, secret string, tokens []token) error {
	t, err := c.verify(r, secret, tokens)
	if err != nil {
		return err
	}
	s := session{id: rand.Text(), expires: time.Now().Add(sessionLifetime).Unix(), token: t}
	c.setCookie(w, r, "session", fmt.Sprintf("%s.%d.%s", s.id, s.expires, s.sign("session")))
	c.log.Info("console sign-in", "user", t.name, "role", t.role.String(), "client", peer(r).String())
	return nil
}

// SignOut deletes the session cookie and makes this process refuse copies of it.
func (c *Control) SignOut(w http.ResponseWriter, r *http.Request) {
	if s, ok := c.session(r); ok {
		c.signedOut.add(s)
	}
	c.setCookie(w, r, "session", "")
}

func (c *Control) session(r *http.Request) (session, bool) {
	parts := strings.Split(c.cookie(r, "session"), ".")
	if len(parts) != 3 || c.signedOut.has(parts[0]) {
		return session{}, false
	}
	expires, err := strconv.ParseInt(parts[1], 10, 64)
	if err != nil || expires <= time.Now().Unix() {
		return session{}, false
	}
	for _, t := range c.tokens() {
		if s := (session{parts[0], expires, t}); hmac.Equal([]byte(s.sign("session")), []byte(parts[2])) {
			return s, true
		}
	}
	return session{}, false
}

func (c *Control) cookieName(kind string) string { return "postrider_" + kind + "_" + c.outbox }

func (c *Control) cookie(r *http.Request, kind string) string {
	if cookie, err := r.Cookie(c.cookieName(kind)); err == nil {
		return cookie.Value
	}
	return ""
}

// setCookie deletes the cookie if value is empty.
func (c *Control) setCookie(w http.ResponseWriter, r *http.Request, kind, value string) {
	cookie := &http.Cookie{
		Name: c.cookieName(kind), Value: value, Path: cmp.Or(c.prefix, "/"), HttpOnly: true,
		SameSite: http.SameSiteLaxMode, // links from alerts and chat must arrive signed in
		Secure:   r.TLS != nil || strings.HasPrefix(r.Header.Get("X-Forwarded-Proto"), "https") || strings.HasPrefix(r.Header.Get("Origin"), "https:"),
	}
	if value == "" {
		cookie.MaxAge = -1
	}
	http.SetCookie(w, cookie)
}

// revocations remembers signed-out sessions until they expire.
type revocations struct {
	mu      sync.Mutex
	expires map[string]int64
}

func (r *revocations) add(s session) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.expires == nil {
		r.expires = map[string]int64{}
	}
	now := time.Now().Unix()
	maps.DeleteFunc(r.expires, func(_ string, expires int64) bool { return expires <= now })
	if len(r.expires) < maxRevocations {
		r.expires[strings.Clone(s.id)] = s.expires
	}
}

func (r *revocations) has(id string) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.expires[id] != 0
}
