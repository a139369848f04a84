package mysql

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"strings"
	"time"

	driver "github.com/go-sql-driver/mysql"

	"github.com/postrider/postrider/internal/base/diagnosis"
	"github.com/postrider/postrider/outbox"
	backend "github.com/postrider/postrider/relay/internal/source/db"
	"github.com/postrider/postrider/relay/internal/source/db/dburl"
	"github.com/postrider/postrider/relay/internal/task"
)

// Numbers of the servers' errors; both share them.
const (
	errTooManyConnections = 1040
	errNoDatabaseRight    = 1044
	errAccessDenied       = 1045
	errUnknownDatabase    = 1049
	errNoColumn           = 1054
	errHostBlocked        = 1129
	errHostNotAllowed     = 1130
	errNoTableRight       = 1142
	errNoColumnRight      = 1143
	errNoTable            = 1146
	errNoIndex            = 1176
	errLockWait           = 1205
	errDeadlock           = 1213
	errNoGlobalRight      = 1227
	errReadOnlyServer     = 1290
	errUnknownZone        = 1298
	errPluginNotLoaded    = 1524
	errReadOnlyTx         = 1792
	errPasswordExpired    = 1862
	errTooLong            = 3024
	errTooLongMariaDB     = 1969
	errTLSRequired        = 3159
)

// tookTooLong says whether a statement ended for the time that it took, by the server's clock or ours.
func tookTooLong(err error) bool {
	code := number(err)
	return errors.Is(err, context.DeadlineExceeded) || code == errLockWait || code == errTooLong || code == errTooLongMariaDB
}

func number(err error) uint16 {
	var e *driver.MySQLError
	if errors.As(err, &e) {
		return e.Number
	}
	return 0
}

// again runs f until it is not the victim of a lock: a deadlock or a lock wait rolled f's transaction
// back whole, so nothing of it happened. Six attempts, then the error is the caller's.
func again(ctx context.Context, f func() error) error {
	const attempts = 6
	for n := 1; ; n++ {
		err := f()
		if code := number(err); n == attempts || code != errDeadlock && code != errLockWait {
			return err
		}
		if !task.Sleep(ctx, time.Duration(n)*(5*time.Millisecond+rand.N(15*time.Millisecond))) {
			return err
		}
	}
}

// setup turns what the server or the network says while opening into an error with the next step.
func setup(err error, c *driver.Config) error {
	if err == nil || diagnosis.As(err) != nil {
		return err
	}
	e := &diagnosis.Diagnosis{Kind: diagnosis.Permission, Thing: fmt.Sprintf("server %s", c.Addr), Err: err}
	login := fmt.Sprintf("user %q", c.User)
	var netErr net.Error
	switch number(err) {
	case errAccessDenied:
		e.Reason = login + " was denied access: wrong user or password"
		e.Fix = diagnosis.Say(dburl.CheckLogin)
		if c.Passwd == "" {
			e.Reason, e.Fix = login+" was denied access: no password was given", diagnosis.Say("set POSTRIDER_DATABASE_PASSWORD")
		}
	case errPluginNotLoaded: // MySQL 8.4 also gives this answer for some unknown users
		e.Reason = login + " was denied access: wrong user, or its authentication plugin is disabled"
		e.Fix = diagnosis.Say("check database.user\nor change the plugin of that user to caching_sha2_password, with ALTER USER")
	case errNoDatabaseRight:
		e.Reason = fmt.Sprintf("%s was denied access to database %q", login, c.DBName)
		account := quote(c.User)
		if _, rest, ok := strings.Cut(reason(err), "'@'"); ok { // without a host, GRANT means '%'
			host, _, _ := strings.Cut(rest, "'")
			account += "@" + quote(host)
		}
		hidden := &backend.HiddenError{Engine: outbox.MySQL, Schema: c.DBName, User: account, AtLogin: true, Err: err}
		e.Fix, e.Err = hiddenFix(hidden, markPrivileges, unnamedTable), hidden
	case errUnknownDatabase:
		e.Kind, e.Reason, e.Fix = diagnosis.NotFound, fmt.Sprintf("has no database %q", c.DBName), diagnosis.Say("correct the database name in database.url")
	case errHostBlocked, errHostNotAllowed:
		e.Reason, e.Fix = "rejects connections from this host", diagnosis.Say("create the user for this host\nor run mysqladmin flush-hosts")
	case errPasswordExpired:
		e.Reason, e.Fix = "the password of "+login+" has expired", diagnosis.Say("set a new one with ALTER USER")
	case errTLSRequired:
		e.Kind, e.Reason, e.Fix = diagnosis.Usage, "requires an encrypted connection", diagnosis.Say("add tls=true to database.url")
	case errTooManyConnections:
		e.Kind, e.Reason, e.Fix = diagnosis.Unreachable, "has too many connections", diagnosis.Say("raise max_connections")
	case errReadOnlyServer: // so it is while a replica takes over
		e.Kind, e.Reason, e.Fix = diagnosis.Unreachable, "is read-only: "+reason(err), diagnosis.Say("wait for the failover to finish\nor point database.url at the primary")
	case errReadOnlyTx:
		e.Kind, e.Reason, e.Fix = diagnosis.Usage, "is read-only", diagnosis.Say("point database.url at the primary")
	case 0:
		switch {
		case errors.Is(err, driver.ErrNoTLS):
			e.Kind, e.Reason, e.Fix = diagnosis.Usage, "does not support TLS", diagnosis.Say("enable TLS on the server\nor set tls=preferred in database.url if the network is trusted")
		case errors.Is(err, driver.ErrCleartextPassword):
			e.Kind, e.Reason = diagnosis.Usage, "requests the password of "+login+" in clear text, which requires verified TLS"
			e.Fix = diagnosis.Say("set tls=true in database.url, and tls_ca if the server's CA is private\nor, for a tunnel on a loopback address or Unix socket, set allowCleartextPasswords=true")
		case isTLS(err):
			e.Kind, e.Reason, e.Fix = diagnosis.Usage, "certificate verification failed: "+reason(err), diagnosis.Say("set tls_ca to the CA certificate\nor set tls_server_name to the name in the server's certificate")
		case errors.Is(err, context.DeadlineExceeded), errors.As(err, &netErr), errors.Is(err, driver.ErrInvalidConn), strings.Contains(err.Error(), "bad connection"):
			e.Kind, e.Reason, e.Fix = diagnosis.Unreachable, "is unreachable: "+reason(err), diagnosis.Say("start the server\nor correct the host and port in database.url")
		default:
			return err
		}
	default:
		return err
	}
	return e
}

// unnamedTable is a syntax error, for advice given before the table is known.
const unnamedTable = "<table>"

var markPrivileges = []string{"SELECT", "UPDATE"}

// adviseGrant completes the advice for a user from whom the table is hidden, once the table and its use are known.
// It returns that user, or "" for any other error.
func adviseGrant(err error, privileges []string, table string) (user string) {
	hidden, ok := errors.AsType[*backend.HiddenError](err)
	if !ok {
		return ""
	}
	name := unnamedTable
	if parts, invalid := outbox.SplitTable(table); invalid == nil && (len(parts) == 1 || parts[0] == hidden.Schema) {
		name = ident(parts[len(parts)-1])
	}
	diagnosis.As(err).Fix = hiddenFix(hidden, privileges, name)
	return hidden.User
}

func hiddenFix(hidden *backend.HiddenError, privileges []string, table string) diagnosis.Text {
	grant := fmt.Sprintf("GRANT %s ON %s.%s TO %s", strings.Join(privileges, ", "), ident(hidden.Schema), table, hidden.User)
	if hidden.AtLogin {
		return diagnosis.Say("check the database name in database.url\nor, for the outbox table: ").SQL(grant)
	}
	return diagnosis.SQL(grant)
}

// lockRefused explains the refusal of Percona XtraDB Cluster, whose locks hold on one node: enough for relays that all
// use that one.
func lockRefused(err error) error {
	if !strings.Contains(err.Error(), "pxc_strict_mode") {
		return err
	}
	return diagnosis.Usage.New("server", "does not allow the advisory locks that coordinate relays: "+reason(err)).Wrap(err).
		Say("if all clients, including the relays, write to one node, run on each node: ").SQL("SET GLOBAL pxc_strict_mode = MASTER")
}

func isTLS(err error) bool {
	var verify *tls.CertificateVerificationError
	var unknown x509.UnknownAuthorityError
	var host x509.HostnameError
	var header tls.RecordHeaderError
	return errors.As(err, &verify) || errors.As(err, &unknown) || errors.As(err, &host) || errors.As(err, &header)
}

// reason is the innermost text, which says it without the layers around.
func reason(err error) string {
	for {
		next := errors.Unwrap(err)
		if next == nil {
			return err.Error()
		}
		err = next
	}
}

// nameLogin points the remedy for a wrong password at the file that it came from, if any.
func nameLogin(err error, url string) error {
	if e := diagnosis.As(err); e != nil && e.Fix.String() == dburl.CheckLogin {
		e.Fix = diagnosis.Say(dburl.LoginFix(url))
	}
	return err
}
