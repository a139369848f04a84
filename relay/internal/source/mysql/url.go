package mysql

import (
	"cmp"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"net/url"
	"slices"
	"strings"
	"time"

	driver "github.com/go-sql-driver/mysql"

	"github.com/postrider/postrider/internal/base/diagnosis"
	"github.com/postrider/postrider/relay/internal/source/db/dburl"
	"github.com/postrider/postrider/relay/internal/text/duration"
	"github.com/postrider/postrider/relay/internal/text/reload"
)

const urlForm = "use mysql://user:password@host:3306/database or mariadb://…, with percent-encoding for special characters in the password (# is %23, @ is %40, / is %2F, % is %25)"

// parseURL reads database.url into the driver's configuration. Its errors never show the URL, which
// holds the password.
//
// Options: tls (preferred, the default; true, verify-ca, skip-verify, false), tls_ca, tls_cert, tls_key (files),
// tls_server_name, socket (a Unix socket's path instead of a host), connect_timeout (defaults to 5s),
// allowCleartextPasswords=true (without verified TLS, only on loopback and Unix sockets). binlog_row_image is only
// checked here; see useMinimalRowImage.
func parseURL(raw string) (*driver.Config, error) {
	c, hosts, err := parseHost(raw, "")
	if err != nil {
		return nil, err
	}
	return c, followPrimary(c, raw, hosts)
}

// parseHost returns the configuration for one of the URL's hosts, by default the first, and all of them.
func parseHost(raw, host string) (c *driver.Config, hosts []string, err error) {
	normalized, _, err := dburl.Normalize(dburl.Refresh(raw))
	if err != nil {
		cause, remedy := diagnosis.Split(err)
		return nil, nil, usage("database.url", cause, remedy)
	}
	u, err := dburl.Parse(normalized)
	bad := func(reason string) error { return usage("database.url", reason, diagnosis.Say(urlForm)) }
	switch {
	case err != nil:
		return nil, nil, bad("is not a valid URL: special characters in the user or password must be percent-encoded")
	case u.Scheme != "mysql" && u.Scheme != "mariadb":
		return nil, nil, bad("does not begin with mysql:// or mariadb://")
	case u.Fragment != "" || strings.Contains(normalized, "#"):
		return nil, nil, bad("contains #, which must be percent-encoded")
	case u.User == nil || u.User.Username() == "":
		return nil, nil, usage("database.url", "has no user", diagnosis.Say("set database.user, or add the user to the URL"))
	}
	database := strings.TrimPrefix(u.Path, "/")
	if database == "" || strings.Contains(database, "/") {
		return nil, nil, bad("must end in a database name")
	}
	c = driver.NewConfig()
	c.User = u.User.Username()
	c.Passwd, _ = u.User.Password()
	c.DBName = database
	hosts = dburl.Hosts(u, "3306")
	c.Net, c.Addr = "tcp", cmp.Or(host, hosts[0])
	c.Timeout = 5 * time.Second
	c.Logger = &driver.NopLogger{} // what goes wrong is in the errors
	values, err := url.ParseQuery(u.RawQuery)
	if err != nil {
		return nil, nil, bad("has invalid percent-encoding in its parameters")
	}
	if err := setOptions(c, values); err != nil {
		return nil, nil, err
	}
	switch {
	case c.Net != "tcp":
		hosts = []string{c.Addr}
	case slices.ContainsFunc(hosts, func(h string) bool { return strings.HasPrefix(h, ":") }):
		return nil, nil, bad("has no host")
	}
	// A tunnel on this machine, such as the Cloud SQL proxy, does the encrypting.
	if values.Has(allowCleartext) && (c.Net == "unix" || !slices.ContainsFunc(hosts, isRemote)) {
		c.AllowCleartextPasswords = true
	}
	return c, hosts, nil
}

func isRemote(address string) bool {
	host, _, _ := net.SplitHostPort(address)
	return !strings.EqualFold(host, "localhost") && !net.ParseIP(host).IsLoopback()
}

const allowCleartext = "allowCleartextPasswords"

var urlOptions = []string{"tls", "tls_ca", "tls_cert", "tls_key", "tls_server_name", "socket", "connect_timeout", dburl.RowImage}

func setOptions(c *driver.Config, values url.Values) error {
	for name := range values {
		if !slices.Contains(urlOptions, name) && (name != allowCleartext || values.Get(name) != "true") {
			return usage("database.url", fmt.Sprintf("option %q is not recognized", name), diagnosis.Say("remove it, or use "+strings.Join(urlOptions, ", ")))
		}
	}
	if path := values.Get("socket"); path != "" {
		c.Net, c.Addr = "unix", path
	}
	if text := values.Get("connect_timeout"); text != "" {
		d, err := duration.Parse(text)
		if err != nil || d <= 0 || d > 10*time.Minute {
			return usage("database.url", fmt.Sprintf("connect_timeout=%q is not a duration up to 10m", text),
				diagnosis.Say("use a value such as connect_timeout=5s"))
		}
		c.Timeout = d
	}
	return setTLS(c, values)
}

// setTLS follows the servers' own clients: encrypted where the server can, unless told otherwise.
func setTLS(c *driver.Config, values url.Values) (err error) {
	mode := values.Get("tls")
	files := values.Get("tls_ca") + values.Get("tls_cert") + values.Get("tls_key") + values.Get("tls_server_name")
	if mode == "" {
		mode = "preferred"
		if files != "" {
			mode = "true"
		}
	}
	switch mode {
	case "true", "verify-ca", "skip-verify", "preferred", "false":
	default:
		return usage("database.url", fmt.Sprintf("tls=%q is not recognized", mode),
			diagnosis.Say("use tls=preferred, true, verify-ca, skip-verify or false"))
	}
	if mode == "verify-ca" && values.Get("tls_ca") == "" {
		mode = "true" // anyone can get a certificate from a public CA, so the name must be checked
	}
	// IAM, LDAP and PAM logins send the password itself, so the server must prove who it is.
	c.AllowCleartextPasswords = mode == "true" || mode == "verify-ca"
	if files == "" {
		c.TLSConfig = mode
		return nil
	}
	if mode == "false" || mode == "preferred" && values.Get("tls_ca")+values.Get("tls_server_name") != "" {
		return usage("database.url", "tls="+mode+" does not verify certificates, which conflicts with the other TLS options",
			diagnosis.Say("remove either tls or the other TLS options"))
	}
	host, _, _ := net.SplitHostPort(c.Addr)
	t := &tls.Config{MinVersion: tls.VersionTLS12, ServerName: host, InsecureSkipVerify: mode != "true"} //nolint:gosec // only where the operator says so
	if name := values.Get("tls_server_name"); name != "" {
		t.ServerName = name
	}
	if path := values.Get("tls_ca"); path != "" {
		if t.RootCAs, err = reload.Authorities(path); errors.Is(err, reload.ErrNoCertificate) {
			return usage("database.url", fmt.Sprintf("tls_ca: %v", err), diagnosis.Say("use the CA certificate in PEM format"))
		} else if err != nil {
			return usage("database.url", fmt.Sprintf("tls_ca: %v", err), diagnosis.Say("use a readable PEM file"))
		}
	}
	if cert, key := values.Get("tls_cert"), values.Get("tls_key"); cert != "" || key != "" {
		if t.Certificates, err = reload.KeyPair(cert, key); err != nil {
			return usage("database.url", fmt.Sprintf("tls_cert and tls_key: %v", err),
				diagnosis.Say("use a matching certificate and key in PEM format"))
		}
	}
	if mode == "verify-ca" { // MySQL's generated certificates name no host.
		t.VerifyConnection = func(s tls.ConnectionState) error { return reload.Verify(s, t.RootCAs, "") }
	}
	c.TLS = t
	return nil
}

// usage is a set-up error about what the configuration or the table says.
func usage(thing, reason string, fix diagnosis.Text) *diagnosis.Diagnosis {
	return diagnosis.Usage.New(thing, reason).Then(fix)
}
