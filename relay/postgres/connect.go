package postgres

import (
	"cmp"
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"net"
	"strconv"
	"strings"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"

	"github.com/postrider/postrider/relay"
)

// connectTimeout bounds one attempt to connect where the URL sets no connect_timeout.
const connectTimeout = 10 * time.Second

// sqlstates that are told apart.
const (
	codeInvalidPassword   = "28P01"
	codeInvalidAuth       = "28000"
	codeNoDatabase        = "3D000"
	codePrivilege         = "42501"
	codeSerialization     = "40001"
	codeDeadlock          = "40P01"
	codeTooManyConns      = "53300"
	codeCannotConnectNow  = "57P03"
	codeUndefinedTable    = "42P01"
	codeLockNotAvailable  = "55P03"
	codeReadOnly          = "25006"
	codeNotSupported      = "0A000"
	codeUndefinedFunction = "42883"
	codeUndefinedSetting  = "42704"
	codeInvalidValue      = "22023"
)

// settings are what every session of the store has. Every statement of the hot path goes row by row along an
// index, or from a list of ids to an index; any other plan could only come from wrong statistics.
func settings(o relay.StoreOptions) [][2]string {
	return [][2]string{
		{"statement_timeout", strconv.FormatInt(o.StatementTimeout.Milliseconds(), 10)},
		{"enable_seqscan", "off"},
		{"enable_bitmapscan", "off"}, // it would collect the whole backlog and sort it, for each batch
		{"enable_hashjoin", "off"},
		{"enable_mergejoin", "off"},
		{"jit", "off"},
		{"bytea_output", "hex"},
	}
}

// connConfig is the configuration of every connection.
func connConfig(o relay.StoreOptions) (*pgx.ConnConfig, error) {
	config, err := parseURL(o.URL)
	if err != nil {
		return nil, err
	}
	name := "postrider/" + o.Relay
	config.RuntimeParams["application_name"] = strings.ToValidUTF8(name[:min(len(name), 63)], "")
	// Defaults of a role or database that would change how values are read. Poolers know these names.
	config.RuntimeParams["datestyle"] = "ISO, MDY"
	config.RuntimeParams["client_encoding"] = "UTF8"
	config.RuntimeParams["standard_conforming_strings"] = "on"
	if config.ConnectTimeout == 0 {
		config.ConnectTimeout = connectTimeout
	}
	// While the primary is away a replica may answer in its place, and the pool would stay with it: it reads, and cannot mark.
	if config.ValidateConnect == nil {
		config.ValidateConnect = pgconn.ValidateConnectTargetSessionAttrsPrimary
	}
	followPrimary(config, o.URL)
	// Credentials may have been rotated. pgx gives each connection its own copy of the configuration.
	config.AfterNetConnect = func(_ context.Context, c *pgconn.Config, conn net.Conn) (net.Conn, error) {
		if current, err := parseURL(o.URL); err == nil {
			c.User, c.Password = current.User, cmp.Or(current.Password, c.Password)
		}
		return conn, nil
	}
	return config, nil
}

// probe connects once and finds out whether a pooler sits in between: then the process that answers is not
// the one that the connection was opened to.
func probe(ctx context.Context, config *pgx.ConnConfig, o relay.StoreOptions) (conn *pgx.Conn, pooled bool, err error) {
	return probeWith(ctx, config, o, checkVersion)
}

func probeWith(ctx context.Context, config *pgx.ConnConfig, o relay.StoreOptions, accept func(*pgconn.PgConn) error) (conn *pgx.Conn, pooled bool, err error) {
	config = config.Copy()
	config.DefaultQueryExecMode = pgx.QueryExecModeExec
	conn, err = pgx.ConnectConfig(ctx, config)
	if err != nil {
		return nil, false, unreached(ctx, config, err)
	}
	if err := accept(conn.PgConn()); err != nil {
		_ = conn.Close(ctx)
		return nil, false, err
	}
	asking, cancel := context.WithTimeout(ctx, o.StatementTimeout+grace)
	defer cancel()
	var pid uint32
	if err := conn.QueryRow(asking, "SELECT pg_backend_pid()").Scan(&pid); err != nil {
		_ = conn.Close(ctx)
		return nil, false, unreached(ctx, config, err)
	}
	if pooled = pid != conn.PgConn().PID(); !pooled {
		_, err = conn.Exec(asking, fmt.Sprintf("SET statement_timeout = %d", o.StatementTimeout.Milliseconds()))
	}
	return conn, pooled, err
}

// unreached is connectError, but for a context that ended: nothing is known of the server then.
func unreached(ctx context.Context, config *pgx.ConnConfig, err error) error {
	if ctx.Err() != nil {
		return fmt.Errorf("connect to the database: %w", ctx.Err())
	}
	return connectError(config, err)
}

// connectError says in one line why there is no connection and what to do.
func connectError(config *pgx.ConnConfig, err error) error {
	if each := eachHostError(config, err); each != nil {
		return each
	}
	return hostError(config, net.JoinHostPort(config.Host, strconv.Itoa(int(config.Port))), err)
}

func hostError(config *pgx.ConnConfig, host string, err error) error {
	e := &relay.SetupError{Kind: relay.SetupUnreachable, Thing: "PostgreSQL at " + host, Err: err}
	var pg *pgconn.PgError
	var unknown x509.UnknownAuthorityError
	var name x509.HostnameError
	var invalid x509.CertificateInvalidError
	var alert tls.AlertError
	var dns *net.DNSError
	switch {
	case errors.Is(err, pgconn.ErrStandbyConnection), errors.Is(err, pgconn.ErrReadOnlyConnection):
		replicaAnswers(e)
	case errors.As(err, &pg):
		serverRefusal(e, config, pg)
	case anotherServer(err):
		e.Kind, e.Reason, e.Fix = relay.SetupUsage, "the server is not PostgreSQL", "correct the host and port in database.url"
	case strings.Contains(err.Error(), "server refused TLS connection"):
		e.Kind, e.Reason = relay.SetupUsage, "the server does not support TLS, which database.url requires"
		e.Fix = "set ssl = on in the server's postgresql.conf\nor set sslmode=disable in database.url if the network is trusted"
	case errors.As(err, &unknown), errors.As(err, &name), errors.As(err, &invalid), errors.As(err, &alert):
		e.Kind, e.Reason = relay.SetupUsage, "TLS: "+tlsReason(err)
		e.Fix = "set sslrootcert=FILE in database.url to the server's CA, and use the host name in its certificate"
	case errors.As(err, &dns):
		e.Reason, e.Fix = fmt.Sprintf("cannot resolve host %q", dns.Name), "check the host in database.url"
	case errors.Is(err, context.Canceled):
		return err
	case silent(err):
		e.Reason = "accepted the connection but sent no PostgreSQL handshake"
		e.Fix = "check that the host and port in database.url belong to a PostgreSQL server"
	default:
		e.Reason, e.Fix = "is unreachable: "+dialReason(err), "check that the server is running\ncheck the host and port in database.url"
	}
	return e
}

// anotherServer tells an answer that is no message of PostgreSQL's, such as the greeting of a MySQL server.
func anotherServer(err error) bool {
	_, answer, found := strings.Cut(err.Error(), "failed to receive message: ")
	return found && (strings.HasPrefix(answer, "unknown message type") || strings.Contains(answer, "body must have length"))
}

// silent tells a server that was reached and said nothing until the attempt timed out.
func silent(err error) bool {
	var op *net.OpError
	if errors.As(err, &op) && op.Op == "dial" {
		return false
	}
	var network net.Error
	return errors.As(err, &network) && network.Timeout() || errors.Is(err, context.DeadlineExceeded)
}

// replicaAnswers: worth waiting for, since so it is while a replica takes over.
func replicaAnswers(e *relay.SetupError) {
	e.Reason, e.Fix = "only a read-only replica is reachable", "wait for the failover to finish\nor point database.url at the primary"
}

func serverRefusal(e *relay.SetupError, config *pgx.ConnConfig, pg *pgconn.PgError) {
	switch pg.Code {
	case codeInvalidPassword:
		e.Kind, e.Reason = relay.SetupPermission, fmt.Sprintf("user %q was denied access: wrong user or password", config.User)
		e.Fix = "check database.user and database.password, or the credentials in database.url"
		if config.Password == "" {
			e.Reason = fmt.Sprintf("user %q was denied access: no password was given", config.User)
			e.Fix = "set POSTRIDER_DATABASE_PASSWORD"
		}
	case codeInvalidAuth:
		e.Kind, e.Reason = relay.SetupPermission, pg.Message
		e.Fix = "add the user to the server's pg_hba.conf\nor correct the user in database.url"
	case codePrivilege:
		e.Reason, e.Fix = pg.Message, fmt.Sprintf("GRANT CONNECT ON DATABASE %s TO %s", quote(config.Database), quote(config.User))
	case codeNoDatabase:
		e.Kind, e.Reason, e.Fix = relay.SetupNotFound, pg.Message, "correct the database name in database.url\nor create the database"
	case codeUndefinedSetting, codeInvalidValue: // what the driver does not know goes to the server as a setting
		e.Kind, e.Reason, e.Fix = relay.SetupUsage, pg.Message, "correct or remove the query parameter in database.url"
	case codeNotSupported: // default_transaction_isolation = serializable on a replica
		replicaAnswers(e)
	case codeTooManyConns:
		e.Reason, e.Fix = pg.Message, "raise max_connections (the relay needs up to 7 connections)\nor close idle sessions"
	case codeCannotConnectNow:
		e.Reason, e.Fix = pg.Message, "wait until the server has started"
	default:
		e.Reason, e.Fix = fmt.Sprintf("%s (SQLSTATE %s)", pg.Message, pg.Code), "see the server's log"
	}
}

func tlsReason(err error) string {
	for {
		inner := errors.Unwrap(err)
		if inner == nil {
			return err.Error()
		}
		if strings.HasPrefix(inner.Error(), "x509:") || strings.HasPrefix(inner.Error(), "remote error:") {
			return inner.Error()
		}
		err = inner
	}
}

// dialReason is the innermost text, which names address and cause and nothing of the URL.
func dialReason(err error) string {
	var op *net.OpError
	if errors.As(err, &op) {
		return op.Error()
	}
	if errors.Is(err, context.DeadlineExceeded) {
		return "timed out"
	}
	var c *pgconn.ConnectError
	if errors.As(err, &c) && c.Unwrap() != nil {
		return c.Unwrap().Error()
	}
	return err.Error()
}
