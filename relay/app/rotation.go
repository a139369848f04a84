package app

import (
	"errors"

	"github.com/jackc/pgx/v5/pgconn"

	"github.com/postrider/postrider/relay/internal/db"
)

// awaitsRotation reports whether the database refused credentials that worked before and come from a file.
// The file usually changes some time after the server does, so this is no reason to exit.
func (a *app) awaitsRotation(err error) bool {
	const pgInvalidPassword, pgInvalidAuthorization, mysqlAccessDenied = "28P01", "28000", 1045
	var pg *pgconn.PgError
	refused := errors.As(err, &pg) && (pg.Code == pgInvalidPassword || pg.Code == pgInvalidAuthorization) ||
		db.IsMySQLError(err, mysqlAccessDenied)
	fromFile := a.cfg.StoreURL() != a.cfg.DatabaseURL()
	return refused && fromFile && a.loggedIn
}
