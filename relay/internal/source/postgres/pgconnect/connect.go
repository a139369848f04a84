// Package pgconnect connects to PostgreSQL. It parses database.url, finds the primary among its hosts, detects a pooler,
// and turns a failed connection into a Diagnosis with a remedy. It knows nothing of tables.
//
// # Invariants
//
//  1. No error quotes the URL, since the part that is malformed is often the password.
//  2. A connection never settles on a replica, unless the URL sets target_session_attrs to allow that.
//  3. Each new connection rereads the credentials and certificates, so that they can be rotated.
//
// # Goroutines
//
// The package starts none. It remembers only which functions a server has refused; package primary remembers which
// host is writable.
package pgconnect

import (
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"

	"github.com/postrider/postrider/internal/base/diagnosis"
	"github.com/postrider/postrider/relay/internal/event"
)

// connectTimeout bounds one attempt to connect if the URL sets no connect_timeout.
const connectTimeout = 10 * time.Second

// Grace is how much longer than its statement_timeout a statement's response may take.
const Grace = 5 * time.Second

// Probe is a first connection, and what it showed about the server. The caller must close Conn.
type Probe struct {
	Conn   *pgx.Conn       // It prepares no statements, so it works through a pooler.
	Config *pgx.ConnConfig // It is the configuration for further connections.
	// Pooled means that a pooler or proxy is in between, which may refuse startup parameters and hides the backend's pid.
	Pooled bool
	// SharedSessions means that a session may pass to another client after each transaction, so it can hold no lock.
	SharedSessions bool
}

// Open connects once. It refuses a server whose major version is below minVersion.
func Open(ctx context.Context, o event.StoreOptions, minVersion int) (*Probe, error) {
	config, err := newConfig(o)
	if err != nil {
		return nil, err
	}
	mode, err := takePoolMode(config)
	if err != nil {
		return nil, err
	}
	unprepared := config.Copy()
	unprepared.DefaultQueryExecMode = pgx.QueryExecModeExec
	p := &Probe{Config: config, Pooled: mode == transactionMode}
	if p.Conn, err = pgx.ConnectConfig(ctx, unprepared); err != nil {
		return nil, ExplainContext(ctx, o.URL, config, err)
	}
	if err := p.inspect(ctx, o, minVersion); err != nil {
		_ = p.Conn.Close(ctx)
		return nil, err
	}
	p.SharedSessions = p.Pooled && mode != sessionMode
	return p, nil
}

func (p *Probe) inspect(ctx context.Context, o event.StoreOptions, minVersion int) (err error) {
	conn, timeout := p.Conn.PgConn(), o.StatementTimeout
	if olderThan(conn, minVersion) {
		return diagnosis.Usage.New("server",
			"PostgreSQL "+conn.ParameterStatus("server_version")+" is too old").Say(fmt.Sprintf("use PostgreSQL %d or later", minVersion))
	}
	limited, cancel := context.WithTimeout(ctx, timeout+Grace)
	defer cancel()
	var pid uint32
	if err := p.Conn.QueryRow(limited, "SELECT pg_backend_pid()").Scan(&pid); err != nil {
		return ExplainContext(ctx, o.URL, p.Config, err)
	}
	// Behind a pooler, the process that runs a statement is not the one that the handshake named.
	if p.Pooled = p.Pooled || pid != conn.PID(); !p.Pooled {
		_, err = p.Conn.Exec(limited, fmt.Sprintf("SET statement_timeout = %d", timeout.Milliseconds()))
	}
	return err
}

// HasIdleSessionTimeout reports whether the server knows the setting idle_session_timeout.
func HasIdleSessionTimeout(conn *pgconn.PgConn) bool { return !olderThan(conn, 14) }

// olderThan is false if the server reports no version.
func olderThan(conn *pgconn.PgConn, major int) bool {
	var reported int
	_, err := fmt.Sscanf(conn.ParameterStatus("server_version"), "%d", &reported)
	return err == nil && reported < major
}

func newConfig(o event.StoreOptions) (*pgx.ConnConfig, error) {
	config, err := parseURL(o.URL)
	if err != nil {
		return nil, err
	}
	name := "postrider/" + o.Relay
	config.RuntimeParams["application_name"] = strings.ToValidUTF8(name[:min(len(name), 63)], "")
	// A role's or database's defaults for these would change how values are read. Poolers accept all three.
	config.RuntimeParams["datestyle"] = "ISO, MDY"
	config.RuntimeParams["client_encoding"] = "UTF8"
	config.RuntimeParams["standard_conforming_strings"] = "on"
	if config.ConnectTimeout == 0 {
		config.ConnectTimeout = connectTimeout
	}
	// A replica may answer while the primary is down. The pool would stay with it, able to read but not to mark.
	if config.ValidateConnect == nil {
		config.ValidateConnect = pgconn.ValidateConnectTargetSessionAttrsPrimary
	}
	config.OnNotice = noteCanceledWait
	followPrimary(config, o.URL)
	followFiles(config, o.URL)
	return config, nil
}
