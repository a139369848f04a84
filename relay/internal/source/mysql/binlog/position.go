package binlog

import (
	"fmt"
	"maps"
	"net/url"
	"slices"
	"strconv"
	"strings"

	gomysql "github.com/go-mysql-org/go-mysql/mysql"

	"github.com/postrider/postrider/relay/internal/source/cdc"
)

// coordinate is a place in one server's binlog files.
type coordinate struct {
	file   string
	offset int64
}

func (c coordinate) String() string { return c.file + ":" + strconv.FormatInt(c.offset, 10) }

func (c coordinate) before(o coordinate) bool {
	if c.file == o.file {
		return c.offset < o.offset
	}
	return len(c.file) < len(o.file) || len(c.file) == len(o.file) && c.file < o.file
}

// position is a parsed cdc.Position. Its text is stored in Kafka, as fields separated by spaces:
//
//	mysql=SET or mariadb=SET  the transactions that are done
//	tx=GTID                   the transaction that Ordinal counts in
//	part=GTID/N               a partly done transaction, which a new primary logged after others
//	at=SERVER_ID/FILE/OFFSET  where SET ends on one server; for lag and identity, never for resuming
type position struct {
	done    gomysql.GTIDSet
	partial map[string]int64
	server  string
	at      coordinate
	table   tableState // cdc.Position.Table
}

// add records that a transaction is done. It avoids parsing the usual kind of GTID, which costs a tenth of a small transaction.
func (p *position) add(t *transaction) error {
	if set, ok := p.done.(*gomysql.MysqlGTIDSet); ok && t.plain != nil {
		set.AddGTID([16]byte(t.plain.SID), t.plain.GNO)
		return nil
	}
	return p.done.Update(t.gtid)
}

// format returns the fields that are the same on every server.
func (p *position) format(flavor string) string {
	text := flavor + "=" + p.done.String()
	for _, gtid := range slices.Sorted(maps.Keys(p.partial)) {
		text += fmt.Sprintf(" part=%s/%d", gtid, p.partial[gtid])
	}
	return text
}

func anchor(server string, at coordinate) string {
	return " at=" + server + "/" + url.PathEscape(at.file) + "/" + strconv.FormatInt(at.offset, 10)
}

func parsePosition(flavor string, from cdc.Position) (position, error) {
	p := position{partial: map[string]int64{}}
	invalid := func() (position, error) { return position{}, lost("%q is not a %s binlog position", from.Log, flavor) }
	for field := range strings.FieldsSeq(from.Log) {
		name, value, _ := strings.Cut(field, "=")
		var err error
		switch parts := strings.Split(value, "/"); {
		case name == flavor:
			p.done, err = gomysql.ParseGTIDSet(flavor, value)
		case name == "tx":
			p.partial[value] = from.Ordinal
		case name == "part" && len(parts) == 2:
			p.partial[parts[0]], err = strconv.ParseInt(parts[1], 10, 64)
		case name == "at" && len(parts) == 3:
			p.server = parts[0]
			if p.at.file, err = url.PathUnescape(parts[1]); err == nil {
				p.at.offset, err = strconv.ParseInt(parts[2], 10, 64)
			}
		default:
			return invalid()
		}
		if err != nil {
			return invalid()
		}
	}
	if p.done == nil || p.table.parse(from.Table) != nil {
		return invalid()
	}
	return p, nil
}
