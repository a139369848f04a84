package consumer

import (
	"context"
	"strings"

	"github.com/postrider/postrider/internal/backlog/failure"
	"github.com/postrider/postrider/internal/base/pgerror"
	"github.com/postrider/postrider/outbox"
)

// A pooler can move to another PostgreSQL server without closing a connection. Until the next checkpoint, later events would then
// overtake those that the new server lacks, so each attempt checks before its handler. For MySQL, see txn.Tx.Begin.

const otherServer = "postrider: another server"

// serverCheck returns an expression that is 1 on the last checkpoint's server and fails on any other, or "" if none is needed.
func (a *applier) serverCheck() string {
	s := a.pool.Expected()
	if s == nil || a.Dialect != outbox.Postgres {
		return ""
	}
	return "CAST(CASE pg_postmaster_start_time() WHEN '" + s.Name + "' THEN '1' ELSE '" + otherServer + "' END AS int)"
}

// checkStatement is for an attempt that inserts no row of its own. It is a write, so that a proxy sends it to the primary.
func (a *applier) checkStatement(check string) string {
	return "UPDATE " + a.positions.Name + " SET version = version WHERE " + check + " = 0"
}

// checkServer makes the check, unless the fence's INSERT has.
func (t *attempt) checkServer(ctx context.Context) (err error) {
	if t.serverChecked {
		return nil
	}
	if check := t.serverCheck(); check != "" {
		err = t.exec(ctx, "identify the server", t.checkStatement(check))
	}
	t.serverChecked = err == nil
	return explainCheck(err)
}

func explainCheck(err error) error {
	const notANumber = "22P02"
	if pg := pgerror.Of(err); pg.Code == notANumber && strings.Contains(pg.Message, otherServer) {
		return failure.ErrOtherServer
	}
	return err
}
