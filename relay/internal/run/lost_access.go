package run

import (
	"crypto/tls"
	"errors"
	"net"
	"os"
	"sync/atomic"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/postrider/postrider/internal/base/diagnosis"
	"github.com/postrider/postrider/relay/internal/observe/condition"
	"github.com/postrider/postrider/relay/internal/source/db"
	"github.com/postrider/postrider/relay/internal/source/db/dburl"
)

// accessState tells a credential or privilege that was lost, as when a tool recreates it, from one that a first start lacks.
type accessState struct {
	loggedIn bool        // The database has accepted this process at least once.
	had      atomic.Bool // A relay of this process has worked.
	lost     atomic.Bool // None has since the latest refusal.
}

// waitsOut reports whether err is a loss of access, and if so records that.
func (a *app) waitsOut(err error) bool {
	setup := diagnosis.As(err)
	lost := a.access.had.Load() && setup != nil && setup.Kind == diagnosis.Permission || a.awaitsRotation(err)
	if lost {
		a.access.lost.Store(true)
	}
	return lost
}

// hasAccess is called when a relay works.
func (a *app) hasAccess() {
	a.access.had.Store(true)
	if a.access.lost.Swap(false) {
		a.log.Info("access restored; the relay is running again")
		a.o.Notify("STATUS=")
	}
}

// refuser names the server that a refusal came from.
func refuser(err error) condition.Server {
	if _, fromBroker := errors.AsType[*kerr.Error](err); fromBroker {
		return condition.Kafka
	}
	return condition.Database
}

// awaitsRotation reports whether credentials from a file, or a certificate, have stopped working since the first login.
// The file usually changes some time before or after the server does, so this is no reason to exit.
func (a *app) awaitsRotation(err error) bool {
	const pgInvalidPassword, pgInvalidAuthorization, mysqlAccessDenied = "28P01", "28000", 1045
	code := db.SQLState(err)
	refused := code == pgInvalidPassword || code == pgInvalidAuthorization || db.IsMySQLError(err, mysqlAccessDenied)
	fromFile := a.cfg.StoreURL() != a.cfg.DatabaseURL()
	if u, err := dburl.Parse(a.cfg.DatabaseURL()); err == nil {
		_, inURL := u.User.Password()
		passfile := code == pgInvalidPassword && !inURL && !u.Query().Has("password") && os.Getenv("PGPASSWORD") == ""
		fromFile = fromFile || passfile || u.Query().Has("sslcert") || u.Query().Has("tls_cert")
	}
	_, untrusted := errors.AsType[*tls.CertificateVerificationError](err)
	alert, _ := errors.AsType[*net.OpError](err) // The server rejects a client certificate with a TLS alert.
	return a.access.loggedIn && (refused && fromFile || untrusted || alert != nil && alert.Op == "remote error")
}
