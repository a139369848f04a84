package config

import (
	"regexp"

	"github.com/postrider/postrider/internal/base/diagnosis"
	"github.com/postrider/postrider/relay/internal/text/httpaddr"
)

// HTTP is the listener for health, metrics, API and console.
type HTTP struct {
	Listen       string // host:port, or Off
	PathPrefix   string // of the console
	AllowedHosts string // comma-separated names, besides localhost and IP addresses
	Auth         Auth
}

// Auth grants access to the console. Load does not read the token files.
type Auth struct {
	ViewerTokenFile   string
	OperatorTokenFile string
	Proxy             AuthProxy
}

// AuthProxy describes a reverse proxy that authenticates users. Lists are comma-separated.
type AuthProxy struct {
	Addresses  string // IP addresses and CIDR ranges; if empty, no proxy is trusted
	UserHeader string
	RoleHeader string // if empty, every user is a viewer
	Viewers    string // values of RoleHeader, or *
	Operators  string
}

var httpHeaderName = regexp.MustCompile(`^[\w-]+$`)

func (c *checker) console() {
	if _, err := httpaddr.PathPrefix(c.HTTP.PathPrefix); err != nil {
		c.bad("http.path_prefix", err.Error(), diagnosis.Say("use a path such as /outbox"))
	}
	if _, err := httpaddr.ParseHosts(c.HTTP.AllowedHosts); err != nil {
		c.bad("http.allowed_hosts", err.Error(), diagnosis.Say("use names such as outbox.example.com or *.example.com"))
	}
	c.authProxy()
}

func (c *checker) authProxy() {
	proxy, defaults := c.HTTP.Auth.Proxy, Default().HTTP.Auth.Proxy
	if proxy == defaults {
		return
	}
	const remedy = "list the proxy's addresses, such as 127.0.0.1 or 10.0.4.0/24"
	if networks, err := httpaddr.ParseNetworks(proxy.Addresses); err != nil {
		c.bad("http.auth.proxy.addresses", err.Error(), diagnosis.Say(remedy))
	} else if len(networks) == 0 {
		c.bad("http.auth.proxy.addresses", "is not set", diagnosis.Say(remedy))
	}
	if !httpHeaderName.MatchString(proxy.UserHeader) {
		c.bad("http.auth.proxy.user_header", show(proxy.UserHeader)+" is not a header name", diagnosis.Say("use a name such as X-Forwarded-User"))
	}
	switch {
	case proxy.RoleHeader == "" && (proxy.Viewers != defaults.Viewers || proxy.Operators != defaults.Operators):
		c.bad("http.auth.proxy.role_header", "is required with viewers or operators", diagnosis.Say("name the header with the groups, or repeat user_header to list users"))
	case proxy.RoleHeader != "" && !httpHeaderName.MatchString(proxy.RoleHeader):
		c.bad("http.auth.proxy.role_header", show(proxy.RoleHeader)+" is not a header name", diagnosis.Say("use a name such as X-Forwarded-Groups"))
	}
}
