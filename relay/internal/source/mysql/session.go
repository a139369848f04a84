package mysql

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"time"
	_ "time/tzdata" // zones of time columns, also where the system has none

	driver "github.com/go-sql-driver/mysql"

	"github.com/postrider/postrider/internal/base/diagnosis"
	"github.com/postrider/postrider/relay/internal/event"
	"github.com/postrider/postrider/relay/internal/source/mysql/mysqldialect"
	"github.com/postrider/postrider/relay/internal/source/table/scan"
)

// server is what the relay needs to know about the other side.
type server struct {
	mariadb  bool
	version  string
	database string
	user     string // CURRENT_USER(), quoted for GRANT
	notices  []string
}

// strictMode is the sql_mode of the relay's sessions, whatever the server's is: a value that does not
// fit is an error and never cut, \ and quotes mean what they usually mean, and times round down as
// MariaDB does by default.
const strictMode = "STRICT_ALL_TABLES,NO_ZERO_IN_DATE,ERROR_FOR_DIVISION_BY_ZERO,NO_ENGINE_SUBSTITUTION"

// probe looks at the server with a plain session.
func probe(ctx context.Context, c *driver.Config) (server, error) {
	var s server
	connector, err := newConnector(c)
	if err != nil {
		return s, err
	}
	db := sql.OpenDB(connector)
	defer db.Close()
	db.SetMaxOpenConns(1)
	var mode, format string
	var user string
	var binlog bool
	greet, cancel := greeting(ctx, c)
	defer cancel()
	err = db.QueryRowContext(greet, "SELECT VERSION(), DATABASE(), CURRENT_USER(), @@GLOBAL.sql_mode, @@GLOBAL.log_bin, @@SESSION.binlog_format").
		Scan(&s.version, &s.database, &user, &mode, &binlog, &format)
	if err != nil {
		return s, unreached(ctx, fmt.Errorf("read server settings: %w", err), c)
	}
	s.mariadb = strings.Contains(s.version, "MariaDB")
	s.user = grantee(user)
	if err := s.checkVersion(); err != nil {
		return s, err
	}
	if binlog && format == "STATEMENT" {
		return s, usage("server", "binlog_format is STATEMENT, which does not allow writes at READ COMMITTED",
			diagnosis.Say("on the replicas first, or they stop, and then here: ").SQL("SET GLOBAL binlog_format = 'ROW'"))
	}
	var isolation string
	if err := db.QueryRowContext(ctx, "SELECT @@GLOBAL."+s.isolationVariable()).Scan(&isolation); err != nil {
		return s, fmt.Errorf("read server settings: %w", err)
	}
	s.note(mode, isolation)
	s.noteCluster(ctx, db)
	return s, nil
}

// note tells of defaults that do not touch the relay, but those who write events.
func (s *server) note(mode, isolation string) {
	if !strings.Contains(mode, "STRICT_ALL_TABLES") && !strings.Contains(mode, "STRICT_TRANS_TABLES") {
		s.notices = append(s.notices, "the server is not in STRICT mode and may silently truncate what services write; the relay's own sessions are strict")
	}
	if isolation == "SERIALIZABLE" {
		s.notices = append(s.notices, "the server's default isolation is SERIALIZABLE; the relay's own sessions are READ COMMITTED")
	}
}

func (s *server) isolationVariable() string {
	if s.mariadb {
		return "tx_isolation"
	}
	return "transaction_isolation"
}

// checkVersion: SKIP LOCKED, JSON_TABLE and CHECK came with MySQL 8.0.16 and MariaDB 10.6.
func (s *server) checkVersion() error {
	major, minor, patch := parseVersion(s.version)
	number := major*10000 + minor*100 + patch
	if s.mariadb && number < 100600 || !s.mariadb && number < 80016 {
		return usage("server", "version "+s.version+" is too old", diagnosis.Say("use MySQL 8.0.16 or MariaDB 10.6, or later"))
	}
	return nil
}

func parseVersion(v string) (major, minor, patch int) {
	v = strings.TrimPrefix(v, "5.5.5-") // how MariaDB greets old clients
	parts := strings.FieldsFunc(v, func(r rune) bool { return r < '0' || r > '9' })
	for i, p := range []*int{&major, &minor, &patch} {
		if i < len(parts) {
			*p, _ = strconv.Atoi(parts[i])
		}
	}
	return major, minor, patch
}

// noteCluster warns where GET_LOCK holds on one node only. A server without the variable is no cluster.
func (s *server) noteCluster(ctx context.Context, db *sql.DB) {
	var name, value string
	if err := db.QueryRowContext(ctx, "SHOW VARIABLES LIKE 'wsrep_on'").Scan(&name, &value); err == nil && value == "ON" {
		s.notices = append(s.notices, "the server is a Galera node: advisory locks are local to each node, so point all relays at the same one")
	}
}

// demoted says in SQL that the server takes no writes. After a switch-over the old primary goes on answering, as a replica
// that lags: rows that were marked on the new one are NEW there. (From MariaDB 12 on read_only is a word.)
const demoted = "(FIND_IN_SET(@@GLOBAL.read_only, '0,OFF') = 0 OR @@GLOBAL.innodb_read_only)"

// errDemoted is why an answer is not used. It is worth waiting, since a switch-over may be under way.
var errDemoted = diagnosis.Unreachable.New("server", "is read-only (read_only or innodb_read_only), so it is not the primary").
	Say("point database.url at the primary for both reads and writes")

// onPrimary returns errDemoted where the server takes no writes.
func onPrimary(ctx context.Context, q scan.DB) error {
	id, err := askPrimaryID(ctx, q)
	if id < 0 {
		return errDemoted
	}
	return err
}

func askPrimaryID(ctx context.Context, q scan.DB) (id int64, err error) {
	if err := q.QueryRowContext(ctx, "SELECT "+primaryID).Scan(&id); err != nil {
		return 0, fmt.Errorf("check whether the server is writable: %w", err)
	}
	return id, nil
}

// quietFor is how long a session may say nothing. The server ends it then, and its transaction: a relay that stands
// still inside a mark, or whose machine vanished, would keep the rows locked for hours otherwise, and whoever takes
// its lanes over has to mark them. It is less than the shortest session of a consumer group.
const quietFor = 5 * time.Second

// configure prepares the sessions of the relay's pool.
func (s *server) configure(c *driver.Config, o event.StoreOptions, timeout time.Duration) {
	c.InterpolateParams = true // one round trip a statement, and results as text
	c.ClientFoundRows = true   // a mark that changes nothing counts as found
	c.ParseTime = false        // the driver must not put times into a zone of its own
	c.ReadTimeout = timeout + 5*time.Second
	c.WriteTimeout = timeout + 5*time.Second
	c.ConnectionAttributes = "program_name:postrider " + attribute(o.Relay)
	c.Params = map[string]string{
		"sql_mode":                 "'" + strictMode + "'",
		"innodb_lock_wait_timeout": "5",
		"lock_wait_timeout":        strconv.Itoa(max(1, int(timeout.Seconds()))), // else who waits for an ALTER outlives its session
		"wait_timeout":             strconv.Itoa(int(quietFor.Seconds())),
		s.isolationVariable():      "'READ-COMMITTED'",
		"sql_safe_updates":         "0", // MariaDB takes a mark for an UPDATE without a key
		// The handshake asks for the same, but init_connect comes after it, and a server may be told not to listen.
		"character_set_client":  "utf8mb4",
		"character_set_results": "utf8mb4",
		"collation_connection":  "utf8mb4_general_ci",
	}
	if s.mariadb {
		c.Params["in_predicate_conversion_threshold"] = "0" // long lists are searched, not made into tables
		c.Params["max_statement_time"] = strconv.FormatFloat(timeout.Seconds(), 'f', 3, 64)
	} else {
		c.Params["max_execution_time"] = strconv.FormatInt(timeout.Milliseconds(), 10)
		c.Params["sql_mode"] = "'" + strictMode + ",TIME_TRUNCATE_FRACTIONAL'"
	}
}

// attribute keeps what the driver's list syntax allows.
func attribute(s string) string {
	return strings.Map(func(r rune) rune {
		if r == ',' || r == ':' || r < ' ' {
			return '-'
		}
		return r
	}, s)
}

// zone sets the sessions' time zone to that of the table's naive columns. Servers often lack the table
// of zone names; a zone that keeps one offset all year is set as that.
func (s *server) zone(ctx context.Context, c *driver.Config, t event.Table) error {
	name := t.TimeZone
	utc := strings.EqualFold(name, "UTC") || strings.EqualFold(name, "Etc/UTC")
	if t.Own && name != "" && !utc {
		s.notices = append(s.notices, "outbox.time_zone has no effect: the standard outbox table stores times in UTC")
	}
	if t.Own || utc {
		c.Params["time_zone"] = "'+00:00'"
		return nil
	}
	if name == "" {
		return nil // the server's default, which is what the service's NOW() used
	}
	loc, err := time.LoadLocation(name)
	if err != nil {
		return usage("outbox.time_zone", fmt.Sprintf("unknown time zone %q", name),
			diagnosis.Say("use a name such as Asia/Shanghai\nor leave it empty to use the server's time zone"))
	}
	connector, err := newConnector(c)
	if err != nil {
		return err
	}
	db := sql.OpenDB(connector)
	defer db.Close()
	_, err = db.ExecContext(ctx, "SET time_zone = "+quote(name))
	if err == nil {
		c.Params["time_zone"] = quote(name)
		return nil
	}
	var e *driver.MySQLError
	if !errors.As(err, &e) || e.Number != errUnknownZone {
		return fmt.Errorf("set the time zone: %w", err)
	}
	offset, fixed := fixedOffset(loc)
	if !fixed {
		return usage("outbox.time_zone", fmt.Sprintf("time zone %q is not loaded on the server and has no fixed UTC offset", name),
			diagnosis.Say("load the time zone tables: mysql_tzinfo_to_sql /usr/share/zoneinfo | mysql mysql"))
	}
	c.Params["time_zone"] = "'" + offset + "'"
	return nil
}

// fixedOffset gives a zone's offset if it is the same all through last year, this one and the next two.
func fixedOffset(loc *time.Location) (string, bool) {
	year := time.Now().Year()
	first := time.Date(year-1, 1, 1, 0, 0, 0, 0, loc)
	_, seconds := first.Zone()
	for day := first; day.Year() < year+3; day = day.AddDate(0, 0, 7) {
		if _, s := day.Zone(); s != seconds {
			return "", false
		}
	}
	return first.Format("-07:00"), true
}

// grantee writes user@host for a GRANT statement.
func grantee(user string) string {
	i := strings.LastIndexByte(user, '@')
	if i < 0 {
		return quote(user)
	}
	return quote(user[:i]) + "@" + quote(user[i+1:])
}

// quote writes a text literal; sessions have backslash escapes on.
func quote(s string) string { return mysqldialect.SQL.Literal(s) }
