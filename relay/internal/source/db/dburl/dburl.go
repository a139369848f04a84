// Package dburl translates the connection strings of other drivers and frameworks into the URLs
// that the stores accept.
//
// Errors and notices never quote a value: in a malformed string the password can be anywhere.
package dburl

import (
	"net/url"
	"regexp"
	"strings"
	"unicode"

	"github.com/postrider/postrider/internal/base/diagnosis"
)

// ErrEncoding reports credentials that break the URL's syntax.
var ErrEncoding = diagnosis.New("special characters in the user or password must be percent-encoded",
	"encode them, or remove both from the URL and set database.user and database.password")

var (
	errForm   = diagnosis.New("unrecognized connection string", "use postgres://user@host:5432/name, mysql://, mariadb:// or sqlite:file.db")
	errScheme = diagnosis.New("unsupported scheme", "use postgres, mysql, mariadb or sqlite")
)

var schemePrefix = regexp.MustCompile(`^(?i)(jdbc:|r2dbc:)?([a-z][a-z0-9]*)(\+\w+)?:`)

var schemes = map[string]string{
	"postgres": "postgres", "postgresql": "postgresql", "postgis": "postgres", "pgsql": "postgres", "pgx": "postgres", "pgx5": "postgres",
	"mysql": "mysql", "mysql2": "mysql", "trilogy": "mysql", "mariadb": "mariadb",
	"sqlite": "sqlite", "sqlite3": "sqlite", "file": "sqlite",
}

// Normalize returns raw as a postgres, postgresql, mysql, mariadb or sqlite URL, with notices about
// the parameters it dropped. A URL that needs no translation is returned unchanged. Unknown
// parameters are kept for the store or the server to reject, so a security setting is never lost.
func Normalize(raw string) (normalized string, notices []string, err error) {
	c, err := parse(trim(raw))
	if err != nil {
		return "", nil, err
	}
	switch c.scheme {
	case "sqlite":
		c.sqlite()
	case "mysql", "mariadb":
		err = c.mysql()
	default:
		err = c.postgres()
	}
	if err != nil {
		return "", nil, err
	}
	if len(c.ignored) > 0 {
		c.notices = append(c.notices, "ignoring parameters meant for other drivers: "+strings.Join(c.ignored, ", "))
	}
	return c.url(), c.notices, nil
}

// trim removes surrounding spaces, and the quotes that "docker --env-file" leaves in a value.
func trim(s string) string {
	s = strings.TrimFunc(s, func(r rune) bool { return unicode.IsSpace(r) || r == '\ufeff' || r == '\u200b' })
	if n := len(s); n >= 2 && s[0] == s[n-1] && (s[0] == '"' || s[0] == '\'') {
		return strings.TrimSpace(s[1 : n-1])
	}
	return s
}

// conn is a connection string during translation. Untouched parts keep their original encoding.
type conn struct {
	scheme  string
	address string   // user@host/database, or the SQLite file
	params  []string // name=value
	jdbc    bool
	foreign bool // the scheme was another driver's
	ignored []string
	notices []string
}

func parse(s string) (*conn, error) {
	if IsKeywords(s) {
		return parseKeywords(s)
	}
	m := schemePrefix.FindStringSubmatch(s)
	if m == nil {
		return parseGoDSN(s, false)
	}
	rest := s[len(m[0]):]
	c := &conn{scheme: schemes[strings.ToLower(m[2])], jdbc: m[1] != ""}
	c.foreign = m[0] != c.scheme+":"
	if driver := strings.ToLower(m[3]); strings.Contains(driver, "ssl") || strings.Contains(driver, "tls") {
		return nil, errScheme // dropping this suffix would drop a demand for encryption
	}
	authority, slashes := strings.CutPrefix(rest, "//")
	network := strings.Contains(rest, "@tcp(") || strings.Contains(rest, "@unix(")
	switch {
	case c.scheme == "sqlite" && !network:
		if m[3] != "" {
			rest = strings.TrimPrefix(rest, "///") // SQLAlchemy: a fourth slash makes the path absolute
		} else if c.jdbc {
			rest = strings.TrimPrefix(rest, "file:")
		}
	case !slashes && c.jdbc:
		return nil, errForm
	case !slashes:
		return parseGoDSN(s, false)
	case c.scheme == "" || c.scheme == "sqlite":
		return nil, errScheme
	case c.scheme == "mysql" && network: // golang-migrate
		return parseGoDSN(authority, true)
	default:
		rest = authority
	}
	var query string
	c.address, query, _ = strings.Cut(rest, "?")
	if c.foreign {
		if strings.Contains(c.address[strings.LastIndex(c.address, "@")+1:], ";") {
			return nil, diagnosis.New("parameters are separated by semicolons", "use ?name=value&name=value")
		}
		query = strings.ReplaceAll(query, "&amp;", "&") // copied from XML
	}
	for p := range strings.SplitSeq(query, "&") {
		name, value, ok := strings.Cut(p, "=")
		switch {
		case p == "":
			continue
		case !c.foreign:
		case p == "ssl":
			p = "ssl=true"
		case !ok: // probably the tail of a password
			return nil, ErrEncoding
		case c.jdbc && c.scheme == "mariadb" && name == "password": // this driver does not decode values
			p = name + "=" + escape(value)
		default: // these drivers read + as a space; libpq does not
			p = strings.ReplaceAll(p, "+", "%20")
		}
		c.params = append(c.params, p)
	}
	return c, nil
}

func (c *conn) url() string {
	s := c.scheme + "://" + c.address
	if c.scheme == "sqlite" {
		s = "sqlite:" + c.address
	}
	if len(c.params) > 0 {
		s += "?" + strings.Join(c.params, "&")
	}
	return s
}

// moveCredentials moves the user and password parameters in front of the host, where
// database.user and database.password can override them.
func (c *conn) moveCredentials() error {
	user, hasUser := c.take("user username")
	password, hasPassword := c.take("password")
	if !hasUser && !hasPassword {
		return nil
	}
	if at := strings.LastIndex(c.address, "@"); at >= 0 {
		u, err := url.Parse("//" + c.address[:at] + "@host")
		if err != nil || u.Host != "host" {
			return ErrEncoding
		}
		if !hasUser {
			user = u.User.Username()
		}
		if !hasPassword {
			password, _ = u.User.Password()
		}
		c.address = c.address[at+1:]
	}
	c.address = userinfo(user, password) + c.address
	return nil
}

func userinfo(user, password string) string {
	switch {
	case password != "":
		return escape(user) + ":" + escape(password) + "@"
	case user != "":
		return escape(user) + "@"
	}
	return ""
}
