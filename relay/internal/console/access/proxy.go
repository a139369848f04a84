package access

import (
	"crypto/rand"
	"fmt"
	"mime"
	"net/http"
	"slices"
	"strings"

	"github.com/postrider/postrider/relay/internal/config"
	"github.com/postrider/postrider/relay/internal/text/httpaddr"
)

type proxy struct {
	config.AuthProxy
	networks httpaddr.Networks
}

func (p proxy) identify(r *http.Request) (Identity, bool) {
	// With two user headers, the proxy has appended its own to the client's.
	users := r.Header.Values(p.UserHeader)
	if !p.networks.Contain(peer(r)) || len(users) != 1 || users[0] == "" {
		return Identity{}, false
	}
	id := Identity{Name: fmt.Sprintf("%.200s", strings.ToValidUTF8(users[0], "\uFFFD"))}
	roles := users
	if !strings.EqualFold(p.RoleHeader, p.UserHeader) {
		roles = splitList(strings.Join(r.Header.Values(p.RoleHeader), ","))
	}
	switch {
	case grants(p.Operators, roles):
		id.Role = Operator
	case grants(p.Viewers, roles), p.RoleHeader == "":
		id.Role = Viewer
	}
	return id, true
}

func grants(list string, roles []string) bool {
	return slices.ContainsFunc(splitList(list), func(role string) bool { return role == "*" || slices.Contains(roles, role) })
}

func splitList(list string) (items []string) {
	for item := range strings.SplitSeq(list, ",") {
		if item = strings.TrimSpace(item); item != "" {
			items = append(items, item)
		}
	}
	return items
}

// proxyCSRF returns a double-submit token, since replicas behind a proxy share no secret. API clients need none:
// another site cannot send JSON without a CORS preflight, which the console never grants.
func (c *Control) proxyCSRF(w http.ResponseWriter, r *http.Request) string {
	if mediaType, _, _ := mime.ParseMediaType(r.Header.Get("Content-Type")); mediaType == "application/json" {
		return ""
	}
	value := c.cookie(r, "csrf")
	if value == "" {
		value = rand.Text()
		c.setCookie(w, r, "csrf", value)
	}
	return value
}
