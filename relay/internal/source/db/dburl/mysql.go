package dburl

import (
	"cmp"
	"regexp"
	"slices"
	"strings"

	"github.com/postrider/postrider/internal/base/diagnosis"
)

var goDSN = regexp.MustCompile(`^(?s)(?:(.*)@)?(?:(tcp[46]?|unix)(?:\(([^()@?]*)\))?)?/([^/?@]*)(?:\?([^@]*))?$`)

// parseGoDSN reads "user:password@tcp(host)/database". The driver's parser would reject our
// parameters and hide which of its own were given.
func parseGoDSN(s string, encoded bool) (*conn, error) {
	m := goDSN.FindStringSubmatch(s)
	if m == nil || m[1]+m[2] == "" {
		return nil, errForm
	}
	user, password, _ := strings.Cut(m[1], ":")
	if encoded {
		user, password = unescape(user), unescape(password)
	}
	c := &conn{scheme: "mysql", params: strings.FieldsFunc(m[5], func(r rune) bool { return r == '&' })}
	host := cmp.Or(m[3], "127.0.0.1")
	if m[2] == "unix" {
		host = "localhost"
		c.set("socket", cmp.Or(m[3], "/tmp/mysql.sock"))
	}
	c.address = userinfo(user, password) + host + "/" + escape(unescape(m[4]))
	return c, nil
}

func (c *conn) mysql() error {
	if err := c.moveCredentials(); err != nil {
		return err
	}
	host, _, _ := strings.Cut(c.address[strings.LastIndex(c.address, "@")+1:], "/")
	if strings.Contains(host, "(") {
		return diagnosis.New("hosts in parentheses are not supported for MySQL", "write host:port, or a list such as db1:3306,db2:3306")
	}
	c.rename("unix_socket socketPath localSocket", "socket")
	if isNumber(c.get("timeout")) {
		c.ignore("timeout") // Rails; Go's has a unit
	}
	unit := "s"
	if c.get("connectTimeout") != "" {
		unit = "ms"
	}
	c.rename("connectTimeout timeout", "connect_timeout")
	if timeout := c.get("connect_timeout"); timeout == "0" || timeout == "0s" {
		c.ignore("connect_timeout")
	} else if isNumber(timeout) {
		c.set("connect_timeout", timeout+unit)
	}
	if allow := c.get("allowCleartextPasswords"); allow == "true" || allow == "1" {
		c.set("allowCleartextPasswords", "true")
	}
	if err := c.normalizeRowImage(); err != nil {
		return err
	}
	c.ignoreTimeZone("serverTimezone connectionTimeZone loc time_zone")
	c.ignore(poolParams + `parseTime collation connectionCollation characterSetResults interpolateParams
		multiStatements multipleStatements allowMultiQueries clientFoundRows useAffectedRows columnsWithAlias
		maxAllowedPacket readTimeout writeTimeout checkConnLiveness rejectReadOnly allowNativePasswords
		allowPublicKeyRetrieval zeroDateTimeBehavior rewriteBatchedStatements cachePrepStmts prepStmtCacheSize
		prepStmtCacheSqlLimit useServerPrepStmts useLocalSessionState cacheResultSetMetadata
		cacheServerConfiguration elideSetAutoCommits maintainTimeStats useLegacyDatetimeCode useTimezone
		useJDBCCompliantTimezoneShift forceConnectionTimeZoneToSession preserveInstants tinyInt1isBit
		transformedBitIsBoolean nullCatalogMeansCurrent nullDatabaseMeansCurrent createDatabaseIfNotExist
		failOverReadOnly maxReconnects initialTimeout autoReconnectForPools useCursorFetch defaultFetchSize
		useInformationSchema useOldAliasMetadataBehavior useCompression compress allowLoadLocalInfile
		local_infile permitMysqlScheme profileSQL autocommit binary_prefix sql_mode`)
	return c.mysqlTLS()
}

// tlsModes are the values of the tls parameter, weakest first.
var tlsModes = []string{"false", "preferred", "skip-verify", "verify-ca", "true"}

// switchModes maps a boolean parameter to TLS modes; "" demands nothing.
func switchModes(on, off string) map[string]string {
	return map[string]string{
		"true": on, "yes": on, "1": on, "false": off, "no": off, "0": off,
		`{"rejectunauthorized":true}`: "true", `{"rejectunauthorized":false}`: "skip-verify", // Node.js
	}
}

// mysqlTLS reduces other drivers' TLS parameters to the strictest mode that any of them demands.
func (c *conn) mysqlTLS() error {
	const remedy = "use tls=true, verify-ca, skip-verify, preferred or false, with PEM files in tls_ca, tls_cert and tls_key"
	err := c.reject(`trustCertificateKeyStoreUrl clientCertificateKeyStoreUrl trustStore keyStore sslidentity ssl_capath`, remedy)
	nativeCA := c.get("tls_ca") != ""
	c.rename("ssl_ca sslrootcert serverSslCert", "tls_ca")
	c.rename("ssl_key", "tls_key")
	if c.get("sslcert") != "" && c.get("tls_key")+c.get("tls_ca") == "" {
		c.rename("sslcert", "tls_ca") // Prisma's name for the CA
	}
	c.rename("ssl_cert", "tls_cert")
	c.rename("enabledTLSProtocols enabledSslProtocolSuites", "tlsVersions")
	if strings.Contains(c.get("tlsVersions"), "TLSv1.2") { // already the minimum
		c.ignore("tlsVersions")
	}

	var demands []int
	read := func(names string, modes map[string]string) {
		c.remove(names, func(name, value string) {
			if mode, ok := modes[fold(value)]; !ok {
				err = diagnosis.New("parameter "+name+" has an unsupported value", remedy)
			} else if mode != "" {
				demands = append(demands, slices.Index(tlsModes, mode))
			}
		})
	}
	useSSL := "skip-verify" // MySQL's JDBC driver does not verify by default; MariaDB's does
	if trust, _ := c.take("trustServerCertificate"); fold(trust) == "false" || (c.scheme == "mariadb" && fold(trust) != "true") {
		useSSL = "true"
	}
	read("useSSL", switchModes(useSSL, "false"))
	read("ssl", switchModes("true", "false"))
	read("ssl_disabled", switchModes("false", ""))
	read("requireSSL", switchModes("skip-verify", ""))
	read("verifyServerCertificate ssl_verify_cert", switchModes("verify-ca", ""))
	read("ssl_verify_identity ssl_check_hostname ssl_verify_server_cert sslverify", switchModes("true", ""))
	read("sslaccept", map[string]string{"strict": "true", "acceptinvalidcerts": "skip-verify"})
	read("sslMode", map[string]string{
		"disabled": "false", "disable": "false", "preferred": "preferred", "prefer": "preferred",
		"required": "skip-verify", "require": "skip-verify", "trust": "skip-verify",
		"verifyca": "verify-ca", "verifyidentity": "true", "verifyfull": "true",
	})
	if len(demands) == 0 && (nativeCA || c.get("tls_ca") == "") {
		return err
	}
	read("tls", map[string]string{"false": "false", "preferred": "preferred", "skipverify": "skip-verify", "verifyca": "verify-ca", "true": "true"})
	if len(demands) == 0 {
		return err // a CA alone means full verification
	}
	if c.get("tls_ca") != "" {
		demands = append(demands, slices.Index(tlsModes, "verify-ca"))
	}
	mode := tlsModes[slices.Max(demands)]
	c.set("tls", mode)
	if slices.Min(demands) == 0 && mode != "false" {
		c.notices = append(c.notices, "TLS parameters conflict; using the strictest, tls="+mode)
	}
	return err
}
