package cloudevents

import (
	"errors"
	"fmt"
	"regexp"
	"strings"
	"time"
	"unicode"
)

var (
	// portableTime is the part of RFC 3339 that java.time reads: nine decimals and offsets of 18 hours at most.
	portableTime = regexp.MustCompile(`^\d{4}-\d\d-\d\dT\d\d:\d\d:\d\d(\.\d{1,9})?(Z|[+-]((0\d|1[0-7]):[0-5]\d|18:00))$`)
	// uriPath finds the scheme, the authority and the path, as in appendix B of RFC 3986.
	uriPath = regexp.MustCompile(`^([^:/?#]+:)?(//[^/?#]*)?([^?#]*)`)
	// incompleteURI has nothing after its scheme or its two slashes.
	incompleteURI = regexp.MustCompile(`^([^:/?#]+:(#.*)?|([^:/?#]+:)?//)$`)
	ipv6Authority = regexp.MustCompile(`^//([^@\[\]]*@)?\[[[:xdigit:]:.]+(%\w+)?\](:\d{0,9})?$`)
	percentEscape = regexp.MustCompile(`^%[[:xdigit:]]{2}`)
)

// Normalize respells a time or URI that Check accepts but Java's parsers do not, or fails if no spelling helps. Other
// values keep their bytes.
func Normalize(name, value string) (string, error) {
	switch name {
	case "time":
		if at, err := time.Parse(time.RFC3339, value); err == nil && !portableTime.MatchString(value) {
			value = at.UTC().Format(time.RFC3339Nano)
		}
		if !portableTime.MatchString(value) {
			return "", errors.New("is not an RFC 3339 time")
		}
	case "source", "dataschema":
		if malformedURI(value) {
			return "", errors.New("is not a URI reference")
		}
		return escapeURI(value), nil
	}
	return value, nil
}

// escapeURI percent-encodes brackets in a path, Unicode spaces, a stray percent sign and a second number sign.
func escapeURI(uri string) string {
	if !strings.ContainsAny(uri, "[]%#") && !strings.ContainsFunc(uri, unicode.IsSpace) {
		return uri
	}
	parts := uriPath.FindStringSubmatch(uri)
	pathStart, pathEnd := len(parts[1])+len(parts[2]), len(parts[0])
	opaque := parts[1] != "" && !strings.HasPrefix(uri[len(parts[1]):], "/")
	fragment := strings.IndexByte(uri, '#')
	var b strings.Builder
	for i, r := range uri {
		switch {
		case (r == '[' || r == ']') && !opaque && i >= pathStart && i < pathEnd,
			r == '%' && !percentEscape.MatchString(uri[i:]), r == '#' && i > fragment, unicode.IsSpace(r):
			for _, c := range []byte(string(r)) {
				fmt.Fprintf(&b, "%%%02X", c)
			}
		default:
			b.WriteRune(r)
		}
	}
	return b.String()
}

// malformedURI reports the faults that net/url overlooks and escaping cannot fix.
func malformedURI(uri string) bool {
	if strings.ContainsAny(uri, "[]") {
		authority := uriPath.FindStringSubmatch(uri)[2]
		if strings.ContainsAny(authority, "[]") && !ipv6Authority.MatchString(authority) {
			return true
		}
	}
	return incompleteURI.MatchString(uri)
}
