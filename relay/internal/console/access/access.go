// Package access authenticates console requests by bearer token, session cookie or trusted proxy.
package access

import (
	"errors"
	"log/slog"
	"net/http"
	"net/netip"
	"strings"

	"github.com/postrider/postrider/relay/internal/config"
	"github.com/postrider/postrider/relay/internal/format"
	"github.com/postrider/postrider/relay/internal/text/httpaddr"
)

// Role is a level of access. Each role includes those before it.
type Role int

// The roles, in ascending order.
const (
	Public   Role = iota // static files and signing in
	Totals               // what everybody has without http.auth
	Viewer               // event data
	Operator             // actions
)

func (r Role) String() string { return [...]string{"public", "totals", "viewer", "operator"}[r] }

// Identity is the sender of a request.
type Identity struct {
	Name     string // for the audit log; empty if anonymous
	Role     Role
	CSRF     string // what a state-changing request must echo; empty if another site cannot forge the credentials
	SignedIn bool   // has a session cookie
}

// Reasons for refusing a request.
var (
	ErrToken       = errors.New("invalid token")
	ErrRateLimited = errors.New("too many requests")
)

// Control holds the access settings and state of one console.
type Control struct {
	log       *slog.Logger
	hosts     httpaddr.Hosts
	prefix    string
	outbox    string       // in cookie names, because browsers share cookies between ports
	files     []*tokenFile // operators first, so that the higher role wins
	generated []token
	proxy     proxy
	signedOut revocations
	limits    limits
}

// New reads the token files. A file that cannot be used is a Diagnosis.
func New(cfg *config.Config, log *slog.Logger) (*Control, error) {
	hosts, hostsErr := httpaddr.ParseHosts(cfg.HTTP.AllowedHosts)
	prefix, prefixErr := httpaddr.PathPrefix(cfg.HTTP.PathPrefix)
	networks, proxyErr := httpaddr.ParseNetworks(cfg.HTTP.Auth.Proxy.Addresses)
	files, filesErr := openTokenFiles(cfg.HTTP.Auth)
	if err := errors.Join(hostsErr, prefixErr, proxyErr, filesErr); err != nil {
		return nil, err
	}
	if cfg.HTTP.Listen != config.Off { // "off" is not the name of a host
		hosts = append(hosts, httpaddr.Hostname(cfg.HTTP.Listen))
	}
	return &Control{
		log: log, hosts: hosts, prefix: prefix, outbox: cfg.Outbox.Name,
		files: files, proxy: proxy{cfg.HTTP.Auth.Proxy, networks},
	}, nil
}

// Problems reports a token file that would keep the relay from starting.
func Problems(l *config.Loaded) config.Problems {
	if l.HTTP.Listen == config.Off {
		return nil
	}
	_, err := openTokenFiles(l.HTTP.Auth)
	return format.Problems(l, err)
}

// Prefix is http.path_prefix in canonical form.
func (c *Control) Prefix() string { return c.prefix }

// UsesTokens reports whether users can sign in with a token.
func (c *Control) UsesTokens() bool { return len(c.files)+len(c.generated) > 0 }

// Authenticates reports whether anyone can have a role above Totals.
func (c *Control) Authenticates() bool { return c.UsesTokens() || len(c.proxy.networks) > 0 }

// AllowsHost reports whether the console answers to a Host header.
func (c *Control) AllowsHost(host string) bool { return c.hosts.Allow(host) }

// Identify authenticates a request and counts it against its sender's rate limit. It may set a CSRF cookie.
func (c *Control) Identify(w http.ResponseWriter, r *http.Request) (Identity, error) {
	id, err := c.authenticate(w, r)
	if err == nil && !c.limits.allowRequest(client{peer(r), id.Name}) {
		err = ErrRateLimited
	}
	return id, err
}

func (c *Control) authenticate(w http.ResponseWriter, r *http.Request) (Identity, error) {
	if !c.Authenticates() {
		return Identity{Role: Totals}, nil
	}
	// The proxy comes first, because it may forward a bearer token of its own.
	if id, ok := c.proxy.identify(r); ok {
		id.CSRF = c.proxyCSRF(w, r)
		return id, nil
	}
	if scheme, secret, _ := strings.Cut(r.Header.Get("Authorization"), " "); strings.EqualFold(scheme, "Bearer") {
		t, err := c.verify(r, secret, c.tokens())
		return Identity{Name: t.name, Role: t.role}, err
	}
	if s, ok := c.session(r); ok {
		return Identity{Name: s.token.name, Role: s.token.role, CSRF: s.sign("csrf"), SignedIn: true}, nil
	}
	return Identity{}, nil
}

// peer is the other end of the connection. X-Forwarded-For is never trusted.
func peer(r *http.Request) netip.Addr {
	addr, _ := netip.ParseAddrPort(r.RemoteAddr) // the zero address is in no network
	return addr.Addr().Unmap().WithZone("")
}
