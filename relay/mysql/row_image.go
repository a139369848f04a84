package mysql

import (
	"context"
	"fmt"
	"maps"

	"github.com/postrider/postrider/relay"
	"github.com/postrider/postrider/relay/internal/db/dburl"
	"github.com/postrider/postrider/relay/internal/ops/preflight"
)

// useMinimalRowImage applies binlog_row_image=minimal, if database.url has it, to the sessions that are opened from now on.
// A mark or a prune then logs the row's primary key and what has changed, and not its payload.
func (s *tableDriver) useMinimalRowImage(ctx context.Context) error {
	if !dburl.HasMinimalRowImage(s.options.URL) {
		return nil
	}
	config, privilege := s.config.Clone(), "SESSION_VARIABLES_ADMIN"
	config.Params[dburl.RowImage] = "'MINIMAL'"
	if s.server.mariadb {
		// By default MariaDB also logs each statement's text, which lists the rows once more.
		config.Params["binlog_annotate_row_events"], privilege = "0", "BINLOG ADMIN"
	}
	db, err := open(config)
	if err != nil {
		return err
	}
	defer db.Close()
	switch err := db.PingContext(ctx); {
	case err == nil:
		maps.Copy(s.config.Params, config.Params)
		return nil
	case number(err) != errNoGlobalRight:
		return fmt.Errorf("set %s: %w", dburl.RowImage, err)
	case s.options.ReadOnly: // An operator who may only look can use the relay's URL.
		return nil
	default:
		denied := &relay.SetupError{Kind: relay.SetupPermission, Thing: "database.url", Err: err,
			Reason: fmt.Sprintf("%s=minimal needs the %s privilege, which user %s lacks", dburl.RowImage, privilege, s.server.user),
			Fix:    fmt.Sprintf("GRANT %s ON *.* TO %s\nor remove %s from database.url", privilege, s.server.user, dburl.RowImage)}
		return preflight.Run(ctx, []preflight.Check{{ID: "table.privileges", RelayOnly: true, Run: func() error { return denied }}})
	}
}
