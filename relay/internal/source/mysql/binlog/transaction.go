package binlog

import (
	"context"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"
	"unicode"
	"unicode/utf8"

	"github.com/go-mysql-org/go-mysql/replication"
	"golang.org/x/text/unicode/norm"
)

type outcome int

const (
	pending outcome = iota
	committed
	rolledBack
	xaPrepared
	xaCommitted // the rows are in an earlier xaPrepared group
)

// insert is one row event on the outbox table.
type insert struct {
	rows       *replication.RowsEvent
	definition []byte // the table map, to notice when it changes
	at         time.Time
}

// transaction is the group of events under one GTID.
type transaction struct {
	gtid, xid  string
	plain      *replication.GTIDEvent // It is set for a MySQL GTID without a tag.
	start      coordinate
	outcome    outcome
	begun      bool       // otherwise the group ends with its first statement
	statement  bool       // an insert was logged as SQL text
	table      tableState // before the transaction
	inserts    int
	deletes    bool
	held       []insert // nil if they did not fit
	size       int
	effects    effects
	savepoints map[string]int
	undone     [][2]int // ranges of inserts
}

func (t *transaction) isUndone(i int) bool {
	return slices.ContainsFunc(t.undone, func(r [2]int) bool { return r[0] <= i && i < r[1] })
}

// visitor receives parts of a transaction before its outcome is known. Each function may be nil.
type visitor struct {
	insert    func(*transaction, insert) error
	written   func(*transaction, tableName) // an insert into any table
	statement func(t *transaction, schema, text string)
}

// readTransaction reads one event group. It returns nil after an event between groups, such as a heartbeat.
func (l *log) readTransaction(ctx context.Context, d *dump, table tableState, visit visitor) (*transaction, error) {
	isOutbox := func(m *replication.TableMapEvent) bool {
		return l.isNamed(m, l.name) || table.current != l.name && l.isNamed(m, table.current)
	}
	var t *transaction
	var definition []byte
	for {
		e, err := d.next(ctx)
		if err != nil {
			return nil, err
		}
		if e.Header.EventType == replication.INCIDENT_EVENT {
			return nil, lost("the server recorded an incident at %s: changes are missing from its binlog", d.at)
		}
		if next := begin(e, d.at); next != nil {
			if t != nil {
				return nil, undecodable(t.start.String(), "transaction "+t.gtid+" has no end")
			}
			t, next.table = next, table
			continue
		}
		if t == nil {
			if rows, ok := e.Event.(*replication.RowsEvent); ok && isOutbox(rows.Table) {
				return nil, undecodable(d.at.String(), "found rows outside a transaction")
			}
			return nil, nil
		}
		switch body := e.Event.(type) {
		case *replication.TableMapEvent:
			if isOutbox(body) {
				definition = e.RawData[replication.EventHeaderSize:]
			}
		case *replication.RowsEvent:
			if body.Type() != replication.EnumRowsEventTypeInsert {
				t.deletes = t.deletes || body.Type() == replication.EnumRowsEventTypeDelete && isOutbox(body.Table)
				break
			}
			if visit.written != nil {
				visit.written(t, l.tableName(string(body.Table.Schema), string(body.Table.Table)))
			}
			if !isOutbox(body.Table) {
				break
			}
			if visit.insert != nil {
				if err = d.completeRows(body); err == nil {
					err = visit.insert(t, insert{body, definition, time.Unix(int64(e.Header.Timestamp), 0)})
				}
			}
			t.inserts++
		case *replication.QueryEvent:
			if schema, text := string(body.Schema), string(body.Query); !l.applyQuery(t, schema, text) && visit.statement != nil {
				visit.statement(t, schema, text)
			}
		case *replication.ExecuteLoadQueryEvent: // the library does not extract its schema or text
			text := string(e.RawData)
			if t.statement = t.statement || l.insertsInto(l.table.Schema, text); visit.statement != nil {
				visit.statement(t, l.table.Schema, text[max(0, strings.Index(text, "LOAD ")):])
			}
		case *replication.XIDEvent:
			t.outcome = committed
		case *replication.RotateEvent: // the server crashed while writing the group
			t.outcome = rolledBack
		case *replication.GenericEvent:
			err = t.applyOther(e.Header, body.Data)
		}
		if err != nil || t.outcome != pending {
			return t, err
		}
	}
}

func (l *log) isNamed(m *replication.TableMapEvent, name tableName) bool {
	return l.sameName(string(m.Table), name.table) && l.sameName(string(m.Schema), name.schema)
}

// begin returns the transaction that e starts, if any. An anonymous one has no gtid.
func begin(e *replication.BinlogEvent, end coordinate) *transaction {
	start := coordinate{end.file, end.offset - int64(e.Header.EventSize)}
	switch body := e.Event.(type) {
	case *replication.MariadbGTIDEvent:
		return &transaction{start: start, gtid: body.GTID.String(), begun: !body.IsStandalone()}
	case *replication.GtidTaggedLogEvent:
		return &transaction{start: start, gtid: fmt.Sprintf("%s:%s:%d", formatUUID(body.SID), body.Tag, body.GNO)}
	case *replication.GTIDEvent:
		if body.GNO == 0 {
			return &transaction{start: start}
		}
		return &transaction{start: start, plain: body, gtid: string(strconv.AppendInt(append(formatUUID(body.SID), ':'), body.GNO, 10))}
	}
	return nil
}

// applyQuery follows transaction control, which the server logs in a fixed spelling. It returns false for
// any other statement.
func (l *log) applyQuery(t *transaction, schema, query string) (control bool) {
	var rest string
	starts := func(prefix string) (ok bool) { rest, ok = strings.CutPrefix(query, prefix); return ok }
	switch {
	case query == "BEGIN", starts("XA START "):
		t.begun = true
	case query == "ROLLBACK":
		t.outcome = rolledBack
	case starts("XA END "):
		t.xid = rest
	case starts("XA COMMIT "):
		t.xid, t.outcome = rest, xaCommitted
	case starts("XA ROLLBACK "):
		t.xid, t.outcome = rest, rolledBack
	case query == "COMMIT":
		t.outcome = committed
	case !t.begun:
		t.outcome = committed
		return false
	case starts("SAVEPOINT "):
		if t.savepoints == nil {
			t.savepoints = map[string]int{}
		}
		t.savepoints[savepointKey(rest)] = t.inserts
	case starts("ROLLBACK TO "):
		// Undone rows stay in the log if a non-transactional table was written too.
		// A savepoint that precedes the first write may not be logged, and counts as 0.
		if from := t.savepoints[savepointKey(rest)]; from < t.inserts {
			t.undone = append(t.undone, [2]int{from, t.inserts})
		}
	default:
		t.statement = t.statement || l.insertsInto(schema, query)
		return false
	}
	return true
}

// savepointKey ignores case and accents, as the server does.
func savepointKey(quoted string) string {
	return strings.Map(func(r rune) rune {
		base, _ := utf8.DecodeRuneInString(norm.NFD.String(string(r)))
		if unicode.Is(unicode.Latin, base) {
			r = base
		}
		return unicode.ToUpper(r)
	}, strings.Trim(quoted, "`\""))
}

func (t *transaction) applyOther(h *replication.EventHeader, data []byte) error {
	switch h.EventType {
	case replication.XA_PREPARE_LOG_EVENT:
		t.outcome = xaPrepared
		if len(data) > 0 && data[0] != 0 { // ONE PHASE
			t.outcome = committed
		}
	case replication.RAND_EVENT, replication.USER_VAR_EVENT, replication.APPEND_BLOCK_EVENT, replication.DELETE_FILE_EVENT,
		replication.VIEW_CHANGE_EVENT, replication.TRANSACTION_CONTEXT_EVENT, replication.IGNORABLE_EVENT:
	default:
		if h.Flags&replication.LOG_EVENT_IGNORABLE_F == 0 {
			return undecodable(t.start.String(), fmt.Sprintf("event type %d is not supported", h.EventType))
		}
	}
	return nil
}

// insertPattern matches the head of an INSERT, REPLACE or LOAD DATA on the table, and captures its qualifier.
func insertPattern(schema, table string) *regexp.Regexp {
	name := func(s string) string {
		return "[`\"]?" + strings.NewReplacer("`", "``?", `"`, `""?`).Replace(regexp.QuoteMeta(s)) + "[`\"]?"
	}
	const filler = `(?:\s|/\*.*?\*/|(?:--|#)[^\n]*\n|(?:low_priority|high_priority|delayed|ignore|into)\b)*`
	return regexp.MustCompile(`(?is)\b(?:insert|replace|into table)\b` + filler + `(` + name(schema) + `\s*\.\s*)?` + name(table) + `(?:[\s(/]|\b(?:values?|set|select)\b)`)
}

func (l *log) insertsInto(schema, query string) bool {
	match := l.insert.FindStringSubmatch(query)
	return match != nil && (match[1] != "" || l.sameName(schema, l.table.Schema))
}
