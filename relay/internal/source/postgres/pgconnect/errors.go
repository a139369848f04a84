package pgconnect

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"net"
	"slices"
	"strconv"
	"strings"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"

	"github.com/postrider/postrider/internal/base/diagnosis"
	"github.com/postrider/postrider/outbox"
	"github.com/postrider/postrider/relay/internal/source/db/dburl"
	"github.com/postrider/postrider/relay/internal/source/db/primary"
)

// ExplainContext is Explain, unless ctx has ended: the error then says nothing about the server.
func ExplainContext(ctx context.Context, url string, config *pgx.ConnConfig, err error) error {
	if ctx.Err() != nil {
		return fmt.Errorf("connect to the database: %w", ctx.Err())
	}
	return Explain(url, config, err)
}

// Explain turns a failure to connect into a Diagnosis with the cause and a remedy.
func Explain(url string, config *pgx.ConnConfig, err error) error {
	if each := eachHostError(url, config, err); each != nil {
		return each
	}
	return hostError(url, config, net.JoinHostPort(config.Host, strconv.Itoa(int(config.Port))), err)
}

// eachHostError explains a failed connection to a list of hosts, host by host. It returns nil for any other error.
func eachHostError(url string, config *pgx.ConnConfig, err error) error {
	joined, ok := errors.AsType[interface {
		error
		Unwrap() []error
	}](err)
	if !ok || len(hostsOf(config)) == 1 {
		return nil
	}
	var failures []error
	for _, e := range endpoints(config) {
		// Each attempt's error starts with its address. The last is the one without TLS, if that was tried too.
		for _, attempt := range slices.Backward(joined.Unwrap()) {
			if strings.HasPrefix(attempt.Error(), addressOf(e)+" ") && !errors.Is(attempt, primary.ErrNotPrimary) &&
				(!refusedTLS(attempt) || requiresTLS(config)) {
				failure := hostError(url, config, addressOf(e), attempt)
				if setup := diagnosis.As(failure); setup != nil && errors.Is(attempt, pgconn.ErrStandbyConnection) {
					setup.Reason = "is a read-only replica"
				}
				failures = append(failures, failure)
				break
			}
		}
	}
	if len(failures) == 0 {
		return nil
	}
	return primary.Combine(failures)
}

func hostError(url string, config *pgx.ConnConfig, host string, err error) error {
	e := &diagnosis.Diagnosis{Kind: diagnosis.Unreachable, Thing: "PostgreSQL at " + host, Err: err}
	var pg *pgconn.PgError
	var unknown x509.UnknownAuthorityError
	var name x509.HostnameError
	var invalid x509.CertificateInvalidError
	var alert tls.AlertError
	var dns *net.DNSError
	switch {
	case errors.Is(err, pgconn.ErrStandbyConnection), errors.Is(err, pgconn.ErrReadOnlyConnection):
		onlyReplica(e)
	case errors.As(err, &pg):
		serverRefusal(e, url, config, pg)
	case isOtherProtocol(err):
		e.Kind, e.Reason, e.Fix = diagnosis.Usage, "the server is not PostgreSQL", diagnosis.Say("correct the host and port in database.url")
	case refusedTLS(err) && requiresTLS(config):
		e.Kind, e.Reason = diagnosis.Usage, "the server does not support TLS, which database.url requires"
		e.Fix = diagnosis.Say("set ssl = on in the server's postgresql.conf\nor set sslmode=disable in database.url if the network is trusted")
	case errors.As(err, &unknown), errors.As(err, &name), errors.As(err, &invalid), errors.As(err, &alert):
		e.Kind, e.Reason = diagnosis.Usage, "TLS: "+tlsReason(err)
		e.Fix = diagnosis.Say("set sslrootcert=FILE in database.url to the server's CA, and use the host name in its certificate")
	case errors.As(err, &dns):
		e.Reason, e.Fix = fmt.Sprintf("cannot resolve host %q", dns.Name), diagnosis.Say("check the host in database.url")
	case errors.Is(err, context.Canceled):
		return err
	case isClosed(err):
		e.Reason = "closed the connection during the login"
		e.Fix = diagnosis.Say("see the log of the server, and of any proxy in front of it\ncheck the host and port in database.url")
	case isSilent(err):
		e.Reason = "accepted the connection but sent no PostgreSQL handshake"
		e.Fix = diagnosis.Say("check that the host and port in database.url belong to a PostgreSQL server")
	default:
		e.Reason, e.Fix = "is unreachable: "+dialReason(err), diagnosis.Say("check that the server is running\ncheck the host and port in database.url")
	}
	return e
}

func refusedTLS(err error) bool {
	return strings.Contains(err.Error(), "server refused TLS connection")
}

// requiresTLS is false if a connection without TLS is tried too. The cause is then the failure of that one.
func requiresTLS(config *pgx.ConnConfig) bool {
	return !slices.ContainsFunc(endpoints(config), func(e *pgconn.FallbackConfig) bool { return e.TLSConfig == nil })
}

// isClosed recognizes a connection that the server accepted and then closed or reset.
func isClosed(err error) bool {
	op, ok := errors.AsType[*net.OpError](err)
	return errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) || ok && (op.Op == "read" || op.Op == "write") && !op.Timeout()
}

// isOtherProtocol recognizes a response that is not a PostgreSQL message, such as a MySQL server's greeting.
func isOtherProtocol(err error) bool {
	_, answer, found := strings.Cut(err.Error(), "failed to receive message: ")
	return found && (strings.HasPrefix(answer, "unknown message type") || strings.Contains(answer, "body must have length"))
}

// isSilent recognizes a server that accepted the connection and then sent nothing until the timeout.
func isSilent(err error) bool {
	var op *net.OpError
	if errors.As(err, &op) && op.Op == "dial" {
		return false
	}
	var network net.Error
	return errors.As(err, &network) && network.Timeout() || errors.Is(err, context.DeadlineExceeded)
}

// onlyReplica keeps the kind Unreachable, which the relay waits out, because this is normal during a failover.
func onlyReplica(e *diagnosis.Diagnosis) {
	e.Reason, e.Fix = "only a read-only replica is reachable", diagnosis.Say("wait for the failover to finish\nor point database.url at the primary")
}

func serverRefusal(e *diagnosis.Diagnosis, url string, config *pgx.ConnConfig, pg *pgconn.PgError) {
	if translated := withServerCode(pg); translated != pg {
		pg, e.Err = translated, translated // Callers go by the code, as when they wait for a rotated password.
	} else if poolerRefusal(e, pg.Message) {
		return
	}
	switch pg.Code {
	case "28P01": // invalid_password
		e.Kind, e.Reason = diagnosis.Permission, fmt.Sprintf("user %q was denied access: wrong user or password", config.User)
		e.Fix = diagnosis.Say(dburl.LoginFix(url))
		if config.Password == "" {
			e.Reason = fmt.Sprintf("user %q was denied access: no password was given", config.User)
			e.Fix = diagnosis.Say("set POSTRIDER_DATABASE_PASSWORD")
		}
	case "28000": // invalid_authorization_specification
		e.Kind, e.Reason = diagnosis.Permission, pg.Message
		e.Fix = diagnosis.Say("add the user to the server's pg_hba.conf\nor correct the user in database.url")
		if pg.Routine == "InitializeSessionUserId" { // pg_hba.conf has let the user in, but the role is missing or has NOLOGIN.
			e.Fix = diagnosis.Say("correct the user in database.url\nor create the role: ").SQL("CREATE ROLE " + outbox.Postgres.QuoteIdent(config.User) + " LOGIN").
				Say("\nor, if it exists, let it log in: ").SQL("ALTER ROLE " + outbox.Postgres.QuoteIdent(config.User) + " LOGIN")
		} else if strings.HasSuffix(pg.Message, "client certificate") || strings.HasPrefix(pg.Message, "certificate authentication") {
			e.Fix = diagnosis.Say("set sslcert and sslkey in database.url to a certificate for this user from a CA that the server trusts")
		}
	case "42501": // insufficient_privilege
		e.Reason, e.Fix = pg.Message, diagnosis.SQL(fmt.Sprintf("GRANT CONNECT ON DATABASE %s TO %s", outbox.Postgres.QuoteIdent(config.Database), outbox.Postgres.QuoteIdent(config.User)))
	case "3D000": // invalid_catalog_name
		e.Kind, e.Reason, e.Fix = diagnosis.NotFound, pg.Message, diagnosis.Say("correct the database name in database.url\nor create the database")
	case "42704", "22023": // undefined_object, invalid_parameter_value: pgx sends unknown URL parameters as settings.
		e.Kind, e.Reason, e.Fix = diagnosis.Usage, pg.Message, diagnosis.Say("correct or remove the query parameter in database.url")
	case "0A000": // feature_not_supported: a replica refuses default_transaction_isolation = serializable.
		onlyReplica(e)
	case "53300": // too_many_connections
		e.Reason, e.Fix = pg.Message, diagnosis.Say("raise max_connections (the relay needs up to 7 connections)\nor close idle sessions")
	case "57P03": // cannot_connect_now
		e.Reason, e.Fix = pg.Message, diagnosis.Say("wait until the server has started")
	default:
		e.Reason, e.Fix = fmt.Sprintf("%s (SQLSTATE %s)", pg.Message, pg.Code), diagnosis.Say("see the server's log")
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

// dialReason returns the innermost message, which has the address and the cause but no other part of the URL.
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
