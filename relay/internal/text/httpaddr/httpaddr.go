// Package httpaddr parses the host names, networks and path prefix of the console's settings.
package httpaddr

import (
	"fmt"
	"net/netip"
	"net/url"
	"regexp"
	"slices"
	"strings"
	"unicode"
)

var (
	pathPattern = regexp.MustCompile(`^(/[\w~-][\w.~-]*)*$`)
	hostPattern = regexp.MustCompile(`^(\*|[\w-]+)(\.[\w-]+)*$`)
)

// PathPrefix returns path with a leading slash and no trailing one. The root is "".
func PathPrefix(path string) (string, error) {
	prefix := strings.TrimRight("/"+strings.TrimLeft(strings.TrimSpace(path), "/"), "/")
	if !pathPattern.MatchString(prefix) {
		return "", fmt.Errorf("%q is not a plain URL path", path)
	}
	return prefix, nil
}

// Hosts is a list of host names. A leading * matches any prefix.
type Hosts []string

// ParseHosts parses a list of names, which may be written with a port or as URLs.
func ParseHosts(list string) (Hosts, error) {
	var hosts Hosts
	for _, item := range split(list) {
		if u, err := url.Parse(item); err == nil && u.Host != "" {
			item = u.Host
		}
		name := Hostname(strings.TrimSuffix(item, "/"))
		if !hostPattern.MatchString(name) && !isIP(name) {
			return nil, fmt.Errorf("%q is not a host name", item)
		}
		hosts = append(hosts, name)
	}
	return hosts, nil
}

// Allow reports whether a Host header is listed, or is one that DNS rebinding cannot produce.
func (h Hosts) Allow(header string) bool {
	name := Hostname(header)
	return name == "localhost" || isIP(name) || slices.ContainsFunc(h, func(pattern string) bool {
		suffix, wildcard := strings.CutPrefix(pattern, "*")
		return name == pattern || wildcard && strings.HasSuffix(name, suffix)
	})
}

// Hostname returns host in lower case, without a port or a trailing dot.
func Hostname(host string) string {
	if !isIP(host) {
		host = (&url.URL{Host: host}).Hostname()
	}
	return strings.ToLower(strings.TrimSuffix(host, "."))
}

func isIP(host string) bool {
	_, err := netip.ParseAddr(host)
	return err == nil
}

// Networks is a set of IP addresses.
type Networks []netip.Prefix

// ParseNetworks parses a list of IP addresses, CIDR ranges and "localhost".
func ParseNetworks(list string) (Networks, error) {
	var networks Networks
	for _, item := range split(list) {
		if strings.EqualFold(item, "localhost") {
			networks = append(networks, netip.MustParsePrefix("127.0.0.1/32"), netip.MustParsePrefix("::1/128"))
			continue
		}
		network, err := netip.ParsePrefix(item)
		if addr, addrErr := netip.ParseAddr(strings.Trim(item, "[]")); addrErr == nil {
			network, err = addr.Unmap().Prefix(addr.Unmap().BitLen())
		}
		if err != nil {
			return nil, fmt.Errorf("%q is not an IP address or CIDR range", item)
		}
		if network.Bits() == 0 {
			return nil, fmt.Errorf("%q would trust every client", item)
		}
		networks = append(networks, network)
	}
	return networks, nil
}

// Contain reports whether addr is in one of the networks.
func (n Networks) Contain(addr netip.Addr) bool {
	return slices.ContainsFunc(n, func(network netip.Prefix) bool { return network.Contains(addr) })
}

func split(list string) []string {
	return strings.FieldsFunc(list, func(r rune) bool { return r == ',' || r == '，' || unicode.IsSpace(r) })
}
