package dburl

import (
	"cmp"
	"net"
	"net/url"
	"path"
	"path/filepath"
	"slices"
	"strings"
)

// SQLiteFile returns the file of a normalized URL, or "" if it is for another database.
func SQLiteFile(normalized string) string {
	rest, ok := strings.CutPrefix(normalized, "sqlite:")
	if !ok {
		return ""
	}
	escaped, _, _ := strings.Cut(strings.TrimPrefix(rest, "//"), "?")
	path, _ := url.PathUnescape(escaped) // the store reports a bad one
	return path
}

// SQLiteURI returns an absolute path in the driver's form. A Windows drive needs a slash before it, or it would be read as a host.
func SQLiteURI(path string, options url.Values) string {
	u := url.URL{Scheme: "file", Path: "/" + strings.TrimPrefix(filepath.ToSlash(path), "/"), RawQuery: options.Encode()}
	return u.String()
}

// WithDatabase returns a normalized URL for another database on the same server. For SQLite, that is another file in
// the same directory.
func WithDatabase(normalized, name string) string {
	c, err := parse(normalized)
	if err != nil {
		return normalized
	}
	if c.scheme == "sqlite" {
		c.address = (&url.URL{Path: filepath.Join(filepath.Dir(SQLiteFile(normalized)), name)}).EscapedPath()
		return c.url()
	}
	c.take("dbname database")
	server, _, _ := strings.Cut(c.address, "/")
	c.address = server + "/" + url.PathEscape(name)
	return c.url()
}

// Scope returns the same text for all normalized URLs that one connection can serve. A MySQL connection reaches every
// database of its server. The result holds the credentials.
func Scope(normalized string) string {
	if strings.HasPrefix(normalized, "mysql:") || strings.HasPrefix(normalized, "mariadb:") {
		return WithDatabase(normalized, "")
	}
	return normalized
}

// Locate returns the server and the database of a normalized URL, without credentials. Two names for one host give two servers.
func Locate(normalized string) (server, database string) {
	if file := SQLiteFile(normalized); file != "" {
		file, _ = filepath.Abs(file)
		return "", file
	}
	u, err := Parse(normalized)
	if err != nil {
		return "", ""
	}
	port, q := "3306", u.Query()
	if strings.HasPrefix(u.Scheme, "postgres") {
		port = "5432"
	}
	hosts := Hosts(u, port)
	slices.Sort(hosts)
	database = strings.TrimPrefix(u.Path, "/") + q.Get("dbname")
	if database == "" { // PostgreSQL's default
		database = u.User.Username()
	}
	return strings.ToLower(strings.Join(hosts, ",")) + q.Get("host") + q.Get("port") + q.Get("socket"), database
}

// Addresses returns each host and port of a normalized URL, or the path of its socket. A SQLite file has none.
func Addresses(normalized string) (addresses []string) {
	u, err := Parse(normalized)
	if err != nil || SQLiteFile(normalized) != "" {
		return nil
	}
	port, q := "3306", u.Query()
	if strings.HasPrefix(u.Scheme, "postgres") {
		port = "5432"
	} else if socket := q.Get("socket"); socket != "" {
		return []string{socket}
	}
	var hosts, ports []string
	for _, address := range Hosts(u, port) {
		host, port, _ := net.SplitHostPort(address)
		hosts, ports = append(hosts, host), append(ports, port)
	}
	if q.Get("host") != "" { // As in libpq, the parameters win.
		hosts = strings.Split(q.Get("host"), ",")
	}
	if q.Get("port") != "" {
		ports = strings.Split(q.Get("port"), ",")
	}
	for i, host := range hosts {
		if port := ports[min(i, len(ports)-1)]; strings.HasPrefix(host, "/") {
			addresses = append(addresses, path.Join(host, ".s.PGSQL."+port))
		} else {
			addresses = append(addresses, net.JoinHostPort(cmp.Or(strings.ToLower(host), "localhost"), port))
		}
	}
	return addresses
}
