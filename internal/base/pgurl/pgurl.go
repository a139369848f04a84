// Package pgurl prepares a PostgreSQL URL for pgx, which parses it as strictly as libpq does. JDBC and pgx before 5.11
// accept more, so working services have URLs that would now fail.
package pgurl

import (
	"regexp"
	"strings"
)

var (
	// The groups are the scheme, the credentials and the parameters.
	parts = regexp.MustCompile(`(?s)^(postgres(?:ql)?://)(?:([^@/]*(?:@[^/?]*)?)@)?[^?]*\??(.*)$`)
	// This finds a parameter behind a mistyped separator. It may be sslmode, so it must not become part of a value.
	strayParameter  = regexp.MustCompile(`[;?,\s]\w+\s*=`)
	optionAfterPlus = regexp.MustCompile(`^-.*\+-[-c]\+?[\w.-]+%3D`)
	escapeValue     = strings.NewReplacer("=", "%3D", " ", "%20")
)

// Escape percent-encodes an @ in the credentials, and an = or a space in a parameter's value. Apart from a + between
// options, it does not change the meaning of a connection string that works without it.
func Escape(url string) string {
	m := parts.FindStringSubmatch(url)
	if m == nil {
		return url
	}
	scheme, credentials, query := m[1], m[2], m[3]
	address := url[len(scheme)+len(credentials) : len(url)-len(query)]
	parameters := strings.Split(query, "&")
	for i, p := range parameters {
		name, value, ok := strings.Cut(p, "=")
		if name == "options" && plusIsSpace(value) {
			value = strings.ReplaceAll(value, "+", " ")
		}
		if ok && !strayParameter.MatchString(strings.ReplaceAll(value, "-c ", "-c")) {
			parameters[i] = name + "=" + escapeValue.Replace(strings.Trim(value, " "))
		}
	}
	return scheme + strings.ReplaceAll(credentials, "@", "%40") + address + strings.Join(parameters, "&")
}

// plusIsSpace reports whether url.Values wrote these options. Otherwise a + may be meant, as in Etc/GMT+5.
func plusIsSpace(options string) bool {
	hasSpace := strings.Contains(options, "%20") || strings.Contains(options, " ")
	return strings.HasPrefix(options, "-c+") || !hasSpace && optionAfterPlus.MatchString(options)
}
