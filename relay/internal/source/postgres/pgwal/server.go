package pgwal

import (
	"context"
	"errors"
	"fmt"
	"regexp"
	"strconv"
	"sync"

	"github.com/jackc/pglogrepl"
	"github.com/jackc/pgx/v5"

	"github.com/postrider/postrider/internal/base/diagnosis"
	"github.com/postrider/postrider/relay/internal/source/db"
	"github.com/postrider/postrider/relay/internal/source/postgres/pgconnect"
)

const serverName = "(" + pgconnect.SystemID + ") || '.' || ltrim(left(pg_walfile_name(pg_current_wal_flush_lsn()), 8), '0')"

// identified holds origin.server by URL and pgconnect.Incarnation. It outlives a walLog, which the console opens often.
var identified sync.Map

// identify returns the system identifier and timeline of the server that s describes. It prefers SQL, which needs
// neither the REPLICATION attribute nor a free WAL sender.
func (l *walLog) identify(ctx context.Context, s *state) (string, error) {
	key := [2]string{l.options.URL, s.incarnation}
	if known, ok := identified.Load(key); ok {
		return known.(string), nil
	}
	var values []string
	err := l.withConn(ctx, func(ctx context.Context, conn *pgx.Conn) (err error) {
		values, err = pgconnect.Evaluate(ctx, conn.PgConn(), serverName, pgconnect.Incarnation)
		return err
	})
	if err != nil {
		return "", fmt.Errorf("identify the server: %w", err)
	}
	name, incarnation := values[0], values[1]
	if name == "" {
		if !s.canReplicate {
			return "", s.checkServer()
		}
		if name, incarnation, err = l.identifySystem(ctx); err != nil {
			return "", err
		}
	}
	if incarnation != s.incarnation {
		return "", errors.New("identify the server: it has just restarted or failed over")
	}
	identified.Store(key, name)
	return name, nil
}

// identifySystem asks on a replication connection.
func (l *walLog) identifySystem(ctx context.Context) (name, incarnation string, err error) {
	ctx, cancel := context.WithTimeout(ctx, queryTimeout)
	defer cancel()
	c, err := l.connect(ctx, watchTimeouts)
	if err != nil {
		return "", "", err
	}
	defer c.close()
	system, err := pglogrepl.IdentifySystem(ctx, c.conn)
	if err != nil {
		return "", "", fmt.Errorf("identify the server: %w", err)
	}
	values, err := pgconnect.Evaluate(ctx, c.conn, pgconnect.Incarnation)
	if err != nil {
		return "", "", fmt.Errorf("identify the server: %w", err)
	}
	// IDENTIFY_SYSTEM prints the identifier unsigned, while stored positions have it as a bigint.
	id, err := strconv.ParseUint(system.SystemID, 10, 64)
	return fmt.Sprintf("%d.%X", int64(id), system.Timeline), values[0], err
}

var walPositionFunction = regexp.MustCompile(`pg_current_wal_\w+`)

// explainRevoked stops the retries if a function that no stream can do without is revoked.
func explainRevoked(err error) error {
	if name := walPositionFunction.FindString(err.Error()); name != "" && db.SQLState(err) == codePrivilege {
		return setupError(diagnosis.Permission, "the user may not execute "+name+"()",
			diagnosis.Say("grant it EXECUTE on pg_current_wal_flush_lsn() and pg_current_wal_insert_lsn()\nor set relay.source: poll"))
	}
	return err
}
