package mysql

import (
	"context"
	sqldriver "database/sql/driver"
	"fmt"
	"maps"

	driver "github.com/go-sql-driver/mysql"

	"github.com/postrider/postrider/internal/base/diagnosis"
	"github.com/postrider/postrider/relay/internal/event/preflight"
	"github.com/postrider/postrider/relay/internal/source/db/dburl"
)

// annotateRows is on by default in MariaDB, which then also logs each statement's text, and so lists the rows once more.
const annotateRows = "binlog_annotate_row_events"

// useMinimalRowImage applies binlog_row_image=minimal, if database.url has it, to the sessions that are opened from now on.
// A mark or a prune then logs the row's primary key and what has changed, and not its payload.
func (s *tableDriver) useMinimalRowImage(ctx context.Context) error {
	if !dburl.HasMinimalRowImage(s.options.URL) {
		return nil
	}
	config := s.config.Clone()
	config.Params[dburl.RowImage] = "'MINIMAL'"
	if s.server.mariadb {
		config.Params[annotateRows] = "0"
	}
	db, err := open(config)
	if err != nil {
		return err
	}
	defer db.Close()
	if err = db.PingContext(ctx); err == nil {
		maps.Copy(s.config.Params, config.Params)
		return nil
	} else if number(err) != errNoGlobalRight {
		return fmt.Errorf("set %s: %w", dburl.RowImage, err)
	}
	privilege := rowImagePrivilege(config)
	s.rowImageDenied = diagnosis.Permission.New("database.url",
		fmt.Sprintf("%s=minimal needs the %s privilege, which user %s lacks", dburl.RowImage, privilege, s.server.user)).Wrap(err).
		SQL("GRANT " + privilege + " ON *.* TO " + s.server.user).Say("\nor remove " + dburl.RowImage + " from database.url")
	if s.options.ReadOnly { // An operator who only looks can use the relay's URL. LockRetention stops one who prunes.
		return nil
	}
	return preflight.Run(s.options.Report, []preflight.Check{{ID: "table.privileges", RelayOnly: true, Run: func() error { return s.rowImageDenied }}})
}

func rowImagePrivilege(c *driver.Config) string {
	if c.Params[annotateRows] != "" {
		return "BINLOG ADMIN"
	}
	return "SESSION_VARIABLES_ADMIN"
}

// rowImageConnector explains a privilege that is revoked from a running relay. The server's message suggests SUPER, and
// does not say what needs it.
type rowImageConnector struct {
	sqldriver.Connector
	privilege string
}

func (c rowImageConnector) Connect(ctx context.Context) (sqldriver.Conn, error) {
	conn, err := c.Connector.Connect(ctx)
	if number(err) == errNoGlobalRight {
		err = fmt.Errorf("%s=minimal needs the %s privilege; grant it again, or remove the parameter from database.url: %w", dburl.RowImage, c.privilege, err)
	}
	return conn, err
}
