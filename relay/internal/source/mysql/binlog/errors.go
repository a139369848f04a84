package binlog

import (
	"errors"
	"fmt"

	gomysql "github.com/go-mysql-org/go-mysql/mysql"
	driver "github.com/go-sql-driver/mysql"

	"github.com/postrider/postrider/internal/base/diagnosis"
	"github.com/postrider/postrider/relay/internal/source/cdc"
)

var errDemoted = diagnosis.Unreachable.New("server", "is read-only, so it is not the primary").
	Say("wait for the failover to finish\nor point database.url at the primary")

func lost(format string, args ...any) error {
	return fmt.Errorf("%w: %s", cdc.ErrPositionLost, fmt.Sprintf(format, args...))
}

// undecodable reports something in the log that reading again cannot get past.
func undecodable(where, reason string) error {
	return diagnosis.Usage.New("binlog at "+where, reason).
		Say("correct the cause, then run ").Run("postrider source reset --snapshot").Say(", which publishes every row in the table and so duplicates events")
}

// code returns the server's error number from either client library, or 0.
func code(err error) uint16 {
	if e, ok := errors.AsType[*driver.MySQLError](err); ok {
		return e.Number
	}
	if e, ok := errors.AsType[*gomysql.MyError](err); ok {
		return e.Code
	}
	return 0
}

func denied(err error) bool {
	return code(err) == gomysql.ER_ACCESS_DENIED_ERROR || code(err) == gomysql.ER_SPECIFIC_ACCESS_DENIED_ERROR
}
