package failure

import (
	"cmp"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/postrider/postrider/internal/base/pgerror"
	"github.com/postrider/postrider/outbox"
)

// cause is what an error points to.
type cause int

const (
	unstated cause = iota // The error is not an answer of the consumer's kind of database.
	event
	either
	disconnect
	database
	readOnly
	privilege
)

// postgresCodes holds SQLSTATEs, and whole classes by their first two characters.
var postgresCodes = map[string]cause{
	"40001": database, "40003": database, "40P01": database, "55P03": database, // conflicts and lock timeouts
	"53100": database, "53300": database, "57P03": database, "58030": database, // full, starting or broken
	"57014": either, "25P03": either, "25P04": either, // timeouts and cancellations
	"26000": either, "42P05": either, // prepared statements behind a pooler
	"08": either, "53": either, "58": either, // protocol errors, memory and files
	"57": disconnect, "25006": readOnly,
}

var mysqlCodes = map[string]cause{
	"1020": database, "1205": database, "1213": database, "3101": database, "3572": database, // conflicts and locks
	"1021": database, "1114": database, "1040": database, "1203": database, "1226": database, // full
	"1047": database, "1053": database, // not ready, or shutting down
	"1317": either, "1969": either, "3024": either, // timeouts and cancellations
	"1037": either, "1038": either, "1041": either, // memory
	"1180": either, "3100": either, // a commit that the cluster refuses, perhaps for its size
	"1412": either, "1615": either, // a table that was altered meanwhile
	"1927": disconnect, "4031": disconnect, "1142": privilege, "1143": privilege, "1792": readOnly, "1836": readOnly,
}

// No driver is imported, so their errors are recognized by their methods or by the exact form of their messages.
var (
	mysqlMessage = regexp.MustCompile(`\bError (\d{4})( \([0-9A-Z]{5}\))?: `)
	sqliteFault  = regexp.MustCompile(`(?m)(^|: )(database (table |schema )?is locked|database or disk is full|disk I/O error|` +
		`attempt to write a readonly database)($|: | \(\d+\))`)
	readOnlyOption = regexp.MustCompile(`(?i)read.only`)
	rolledBack     = regexp.MustCompile(`resulted in rollback|transaction was rolled back|in a failed transaction`)
)

// statedCause returns the cause that the first of the database's errors in err's tree stands for.
func statedCause(d outbox.Dialect, err error) (stated cause) {
	switch {
	case err == nil:
		return unstated
	case d == outbox.Postgres:
		return postgresCause(pgerror.Of(err))
	case d != outbox.SQLite:
		stated = mysqlCause(err)
	case sqliteFault.MatchString(err.Error()):
		return database
	case strings.Contains(err.Error(), "constraint failed"):
		return event
	}
	if joined, ok := err.(interface{ Unwrap() []error }); ok {
		for _, inner := range joined.Unwrap() {
			stated = cmp.Or(stated, statedCause(d, inner))
		}
	}
	return cmp.Or(stated, statedCause(d, errors.Unwrap(err)))
}

// grantChecks are the routines in which PostgreSQL finds that a grant is missing. Sequences have their own.
var grantChecks = []string{"aclcheck_error", "aclcheck_error_col", "nextval_internal", "currval_oid", "lastval", "do_setval"}

// postgresCause tells errors with the same code apart by their routine, because lc_messages translates the text. The English
// text counts too, for an error that comes from an extension or a foreign server, or has lost its routine on the way.
func postgresCause(pg pgerror.Fields) cause {
	is := func(code, text string, routines ...string) bool {
		return pg.Code == code && (slices.Contains(routines, pg.Routine) || strings.Contains(pg.Message, text))
	}
	switch {
	case len(pg.Code) != 5:
		return unstated
	case is("42501", "must be owner of "): // Only the text tells this from a missing grant.
		return event
	case is("42501", "permission denied for ", grantChecks...): // Row security has the same code.
		return privilege
	case is("0A000", "cached plan", "RevalidateCachedQuery"):
		return either
	case is("57014", "COPY from stdin failed", "CopyGetData"): // The client could not encode a row.
		return event
	}
	return cmp.Or(postgresCodes[pg.Code], postgresCodes[pg.Code[:2]], event)
}

func mysqlCause(err error) cause {
	// Without an SQLSTATE, the text could be any service's, so it counts only in the driver's own type.
	match := mysqlMessage.FindStringSubmatch(err.Error())
	switch {
	case match == nil, match[2] == "" && fmt.Sprintf("%T", err) != "*mysql.MySQLError":
		return unstated
	case match[1] == "1290" && readOnlyOption.MatchString(err.Error()): // Other server options have the same code.
		return readOnly
	}
	return cmp.Or(mysqlCodes[match[1]], event)
}

// RolledBack reports whether err holds an error with which MySQL rolls back the whole transaction.
func RolledBack(err error) bool { return hasMySQLCode(err, "1020", "1213", "3101") }

// LockTimeout reports whether the server has ended a wait for a lock.
func LockTimeout(err error) bool { return HasSQLState(err, "55P03") || hasMySQLCode(err, "1205") }

// NoTransaction reports whether a statement about a savepoint has failed because its transaction is gone.
func NoTransaction(err error) bool {
	return hasMySQLCode(err, "1305") || HasSQLState(err, "25P01") || err != nil && strings.Contains(err.Error(), "no such savepoint")
}

func hasMySQLCode(err error, codes ...string) bool {
	if err == nil {
		return false
	}
	match := mysqlMessage.FindStringSubmatch(err.Error())
	return match != nil && slices.Contains(codes, match[1]) || hasMySQLCode(errors.Unwrap(err), codes...)
}

// HasSQLState reports whether err holds a PostgreSQL error with this code.
func HasSQLState(err error, code string) bool { return err != nil && pgerror.Of(err).Code == code }

// Aborted reports whether PostgreSQL has refused a statement or a COMMIT because an earlier statement failed.
func Aborted(err error) bool { return HasSQLState(err, "25P02") || rolledBack.MatchString(err.Error()) }

// isAbsent reports whether a server is starting or stopping, refuses the login, or lacks the database or a table.
func isAbsent(err error) bool {
	return slices.Contains([]string{"57P03", "08001", "08003", "08004", "08006", "28000", "28P01", "55000", "3D000", "3F000", "42P01"}, pgerror.Of(err).Code) ||
		hasMySQLCode(err, "1044", "1045", "1047", "1049", "1053", "1146") || strings.Contains(err.Error(), "no such table")
}
