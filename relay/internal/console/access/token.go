package access

import (
	"crypto/rand"
	"crypto/sha256"
	"crypto/subtle"
	"fmt"
	"net/http"
	"slices"
	"strings"
)

type digest = [sha256.Size]byte

type token struct {
	name   string
	role   Role
	digest digest
}

func newToken(name, secret string, role Role) token {
	t := token{name: name, role: role, digest: sha256.Sum256([]byte(secret))}
	if name == "" {
		t.name = fmt.Sprintf("%s-%x", role, t.digest[:3])
	}
	return t
}

// Generate adds a token that lasts as long as the process. Call it before serving.
func (c *Control) Generate(name string, role Role) string {
	secret := rand.Text()
	c.generated = append(c.generated, newToken(name, secret, role))
	return secret
}

func (c *Control) tokens() []token {
	tokens := slices.Clone(c.generated)
	for _, f := range c.files {
		tokens = append(tokens, f.current(c.log)...)
	}
	return tokens
}

// verify finds the token that a client presented, alone or as the whole line of its file.
func (c *Control) verify(r *http.Request, presented string, tokens []token) (token, error) {
	_, secret := splitLine(presented)
	alone, inLine := sha256.Sum256([]byte(strings.TrimSpace(presented))), sha256.Sum256([]byte(secret))
	i := slices.IndexFunc(tokens, func(t token) bool {
		return subtle.ConstantTimeCompare(t.digest[:], alone[:])|subtle.ConstantTimeCompare(t.digest[:], inLine[:]) == 1
	})
	allowed, newFailure := c.limits.allowToken(peer(r), alone, i >= 0)
	if newFailure {
		c.log.Warn("invalid console token", "client", peer(r).String())
	}
	switch {
	case !allowed:
		return token{}, ErrRateLimited
	case i < 0:
		return token{}, ErrToken
	}
	return tokens[i], nil
}
