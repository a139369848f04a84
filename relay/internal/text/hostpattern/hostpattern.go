// Package hostpattern matches database addresses against names and patterns.
package hostpattern

import (
	"fmt"
	"net"
	"path"
	"regexp"
	"slices"
	"strings"
	"unicode"
)

// List holds the entries of database.known_addresses.
type List []pattern

type pattern struct{ host, port string }

var (
	hostSyntax = regexp.MustCompile(`^[\pL\pN._:/%*-]+$`)
	portSyntax = regexp.MustCompile(`^(\*|\d{1,5})$`)
)

// Parse reads entries of the form host or host:port, separated by commas or spaces. A * stands for any text.
// An error never quotes an entry, which may be a pasted URL with its password.
func Parse(text string) (list List, err error) {
	for i, entry := range strings.FieldsFunc(text, func(r rune) bool { return r == ',' || unicode.IsSpace(r) }) {
		p := split(entry)
		switch {
		case strings.Index(entry, "/") > 0 || !hostSyntax.MatchString(p.host) || !portSyntax.MatchString(p.port):
			return nil, fmt.Errorf("entry %d is not a host, a host and port, or a pattern such as 10.0.1.*", i+1)
		case strings.Trim(p.host, "*.:/-") == "":
			return nil, fmt.Errorf("entry %d matches any host, so a copy of the database would pass too", i+1)
		}
		list = append(list, p)
	}
	return list, nil
}

// Matches reports whether the list has an address, which is a host and port or the path of a socket.
func (l List) Matches(address string) bool {
	a := split(address)
	return slices.ContainsFunc(l, func(p pattern) bool {
		matched, _ := path.Match(p.host, a.host) // Parse admits no special character but the asterisk.
		return matched && (p.port == "*" || p.port == a.port)
	})
}

func split(address string) pattern {
	host, port, err := net.SplitHostPort(address)
	if err != nil || strings.HasPrefix(address, "/") {
		host, port = strings.Trim(address, "[]"), "*"
	}
	return pattern{strings.ToLower(strings.TrimSuffix(host, ".")), port}
}
