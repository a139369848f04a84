package dburl

import (
	"cmp"
	"iter"
	"net"
	"net/url"
	"regexp"
	"strings"
)

var hostList = regexp.MustCompile(`^([a-z]+://(?:[^/?#]*@)?)((?:(?:\[[0-9A-Fa-f:.]+\]|[\w.-]+)(?::\d+)?,)+(?:\[[0-9A-Fa-f:.]+\]|[\w.-]+)(?::\d+)?)([/?].*)?$`)

// Parse is url.Parse for a normalized URL, whose Host may be a list separated by commas.
func Parse(normalized string) (*url.URL, error) {
	m := hostList.FindStringSubmatch(normalized)
	if m == nil {
		return url.Parse(normalized)
	}
	u, err := url.Parse(m[1] + "host" + m[3])
	if err == nil {
		u.Host = m[2]
	}
	return u, err
}

var (
	hostInPath  = regexp.MustCompile(`@.*/`)
	hostInQuery = regexp.MustCompile(`(?:^|&)[^=]*@`)
)

// SplitsPassword reports whether a bare #, ? or / in the password seems to have ended the credentials early. Parts of
// the password are then in the host and what follows it, which messages print.
func SplitsPassword(u *url.URL) bool {
	if u.Fragment != "" || u.User == nil && strings.Contains(u.Path+u.RawQuery, "@") {
		return true
	}
	// An earlier @ in the password leaves a URL that has credentials. A database's name or a value may contain an @ too.
	_, hasPassword := u.User.Password()
	return hasPassword && (hostInPath.MatchString(cmp.Or(u.RawPath, u.Path)) || hostInQuery.MatchString(u.RawQuery))
}

// Hosts returns each host of a parsed URL with its port.
func Hosts(u *url.URL, defaultPort string) (hosts []string) {
	for host := range strings.SplitSeq(u.Host, ",") {
		one := url.URL{Host: host}
		hosts = append(hosts, net.JoinHostPort(one.Hostname(), cmp.Or(one.Port(), defaultPort)))
	}
	return hosts
}

// EachHost yields each host of a URL that lists several, with a URL that connects to it even if it is a standby.
func EachHost(normalized string) iter.Seq2[string, string] {
	return func(yield func(host, url string) bool) {
		m := hostList.FindStringSubmatch(normalized)
		if m == nil {
			return
		}
		for host := range strings.SplitSeq(m[2], ",") {
			c, err := parse(m[1] + host + m[3])
			if err != nil {
				continue
			}
			if strings.HasPrefix(c.scheme, "postgres") {
				c.take("target_session_attrs")
				c.set("target_session_attrs", "prefer-standby")
			}
			if !yield(host, c.url()) {
				return
			}
		}
	}
}
