package dburl

import (
	"regexp"
	"strings"

	"github.com/postrider/postrider/internal/base/diagnosis"
)

var (
	keywordStart = regexp.MustCompile(`^\s*[\w.]+\s*=`)
	keywordPair  = regexp.MustCompile(`^(?s)([\w.]+)\s*=(\s*)(?:'((?:[^'\\]|\\.)*)'|((?:[^\s'\\]|\\.)(?:[^\s\\]|\\.)*)|$)(?:\s+|$)`)
	backslash    = regexp.MustCompile(`(?s)\\(.)`)
	hostname     = regexp.MustCompile(`^[\w.-]+$`)
)

// IsKeywords reports whether s looks like a libpq keyword/value string.
func IsKeywords(s string) bool { return keywordStart.MatchString(s) }

// parseKeywords reads "host=db dbname=shop". pgx's parser would also apply the environment and read files.
func parseKeywords(s string) (*conn, error) {
	c := &conn{scheme: "postgres", foreign: true}
	for s != "" {
		m := keywordPair.FindStringSubmatch(s)
		// "user= password=x" and ADO.NET's "host=a;password=x" would put the password in a printable field.
		if m == nil || (m[2] != "" && IsKeywords(m[4])) || (!strings.HasSuffix(m[1], "password") && strings.Contains(m[4], ";")) {
			return nil, diagnosis.New("invalid keyword/value string", "separate pairs with spaces and single-quote values that are empty or contain spaces, or use a URL")
		}
		c.params = append(c.params, m[1]+"="+escape(backslash.ReplaceAllString(m[3]+m[4], "$1")))
		s = s[len(m[0]):]
	}
	if c.get("host")+c.get("dbname")+c.get("user")+c.get("service") == "" || strings.Contains(c.get("dbname"), "://") {
		return nil, errForm
	}
	// Socket directories, host lists and IPv6 addresses stay parameters.
	if port := c.get("port"); hostname.MatchString(c.get("host")) && (port == "" || isNumber(port)) {
		c.address = c.get("host")
		if port != "" {
			c.address += ":" + port
		}
		c.take("host port")
	}
	database, _ := c.take("dbname database")
	c.address += "/" + escape(database)
	return c, nil
}

// postgres translates client parameters. Anything else may be a server setting and is passed on.
func (c *conn) postgres() error {
	if c.foreign {
		if err := c.moveCredentials(); err != nil {
			return err
		}
	}
	c.rename("connectTimeout loginTimeout", "connect_timeout")
	c.rename("ApplicationName", "application_name")
	c.rename("channelBinding", "channel_binding")
	c.rename("currentSchema", "search_path")
	if c.get("schema") == "public" && c.get("pgbouncer") == "true" {
		c.ignore("schema") // PgBouncer rejects search_path, and public is on the default path
	}
	if schema, _ := c.take("schema"); schema != "" { // Prisma: one case-sensitive name
		c.set("search_path", `"`+strings.ReplaceAll(schema, `"`, `""`)+`"`)
	}
	if c.get("gssencmode") != "require" && c.get("gssEncMode") != "require" {
		c.ignore("gssencmode")
	}
	c.ignoreTimeZone("serverTimezone")
	c.ignore(poolParams + `pgbouncer supa timeout prepareThreshold preparedStatementCacheQueries
		preparedStatementCacheSizeMiB prepared_statement_cache_size reWriteBatchedInserts stringtype
		defaultRowFetchSize binaryTransfer binary_parameters preferQueryMode autosave loggerLevel
		assumeMinServerVersion targetServerType loadBalanceHosts hostRecheckSeconds keepalives keepalives_idle
		keepalives_interval keepalives_count fallback_application_name pool_max_conns pool_min_conns
		pool_max_conn_lifetime pool_max_conn_idle_time pool_health_check_period uselibpqcompat`)
	return c.postgresTLS()
}

func (c *conn) postgresTLS() error {
	const remedy = "use sslmode, with PEM files in sslrootcert, sslcert and sslkey"
	c.rename("sslMode", "sslmode")
	c.rename("sslRootCert", "sslrootcert")
	c.rename("useSSL", "ssl")
	factory, _ := c.take("sslfactory")
	unverified := factory == "org.postgresql.ssl.NonValidatingFactory"
	if factory != "" && !unverified && factory != "org.postgresql.ssl.LibPQFactory" {
		return diagnosis.New("parameter sslfactory is not supported", remedy)
	}
	// In a native URL, pgx itself reads ssl=true as sslmode=require.
	if ssl := c.get("ssl"); ssl != "" && (c.foreign || ssl != "true") {
		c.take("ssl")
		switch ssl = strings.ToLower(ssl); {
		case c.get("sslmode") != "":
			c.notices = append(c.notices, "ignoring ssl because sslmode is set")
		case ssl == "false" || ssl == "0":
			c.ignored = append(c.ignored, "ssl") // as in pgJDBC, TLS is still used if the server offers it
		case ssl != "true" && ssl != "1":
			c.set("sslmode", ssl) // asyncpg
		case unverified:
			c.set("sslmode", "require")
		default:
			c.set("sslmode", "verify-full")
		}
	}
	if c.get("sslmode") == "no-verify" { // node-postgres
		c.set("sslmode", "require")
	}
	switch c.get("sslaccept") {
	case "strict":
		c.take("sslaccept")
		c.set("sslmode", "verify-full")
		if c.get("sslkey") == "" {
			c.rename("sslcert", "sslrootcert") // Prisma's name for the CA
		}
	case "accept_invalid_certs":
		c.ignore("sslaccept")
	}
	return c.reject("sslaccept sslidentity sslhostnameverifier gssencmode", remedy)
}
