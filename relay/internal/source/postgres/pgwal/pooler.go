package pgwal

import (
	"context"
	"errors"
	"strings"

	"github.com/jackc/pgx/v5/pgconn"

	"github.com/postrider/postrider/internal/base/diagnosis"
)

var errNoReplication = setupError(diagnosis.Usage, "the connection goes through a pooler that does not pass replication connections on",
	diagnosis.Say("point database.url directly at PostgreSQL\nor set relay.source: poll"))

// refusesReplication recognizes a pooler that rejects the replication parameter, or ignores it.
func refusesReplication(err error) bool {
	const protocolViolation, notSupported, syntaxError = "08P01", "0A000", "42601"
	pg, ok := errors.AsType[*pgconn.PgError](err)
	return ok && (pg.Code == syntaxError ||
		(pg.Code == protocolViolation || pg.Code == notSupported) && strings.Contains(strings.ToLower(pg.Message), "replication"))
}

// checkPooler tries a replication connection once, before anything is created. Its other failures are left to
// whatever needs one.
func (l *walLog) checkPooler(ctx context.Context) error {
	if !l.access.Pooled {
		return nil
	}
	l.poolerTried.Do(func() {
		switch c, err := l.connect(ctx, watchTimeouts); {
		case err == nil:
			c.close()
		case errors.Is(err, errNoReplication):
			l.poolerErr = err
		}
	})
	return l.poolerErr
}
