package txn

import (
	"context"
	"database/sql"
	"maps"
	"reflect"
	"strconv"
	"sync"
	"weak"

	"github.com/postrider/postrider/internal/backlog/failure"
	"github.com/postrider/postrider/internal/position"
)

// Expect names the server on which handlers may run. If it is another one, idle connections may lead to the former.
func (p *Pool) Expect(ctx context.Context, s position.Server) {
	if former := p.server.Swap(&s); former != nil && !former.Same(s) {
		p.dropIdle(ctx)
	}
}

// Expected returns that server, or nil if no checkpoint has named one.
func (p *Pool) Expected() *position.Server { return p.server.Load() }

func (p *Pool) expects(s position.Server) bool {
	expected := p.Expected()
	return expected == nil || expected.Same(s)
}

// session is what a connection to MySQL has said when it was first used.
type session struct {
	server       position.Server
	manualCommit bool
	lockWait     int
}

// sessions remembers them by the driver's connection, without keeping a closed one alive.
type sessions struct {
	sync.Mutex
	known map[weak.Pointer[byte]]session
	limit int // The size at which closed ones are next removed.
}

// sessionOf asks a connection that has no transaction, unless it is known to lead to the expected server.
func (p *Pool) sessionOf(ctx context.Context, conn *sql.Conn) (session, error) {
	var id weak.Pointer[byte]
	_ = conn.Raw(func(physical any) error {
		if v := reflect.ValueOf(physical); v.Kind() == reflect.Pointer {
			id = weak.Make((*byte)(v.UnsafePointer()))
		}
		return nil
	})
	all := &p.sessions
	all.Lock()
	s, known := all.known[id]
	if all.Unlock(); known && p.expects(s.server) {
		return s, nil
	}
	o := &Own{pool: p, conn: conn}
	server, variables, err := position.AskMySQL(ctx, o)
	if err = o.finish(ctx, err); o.open {
		discard(conn)
	}
	s = session{server: server, manualCommit: variables["autocommit"] == "OFF"}
	if s.lockWait, _ = strconv.Atoi(variables["innodb_lock_wait_timeout"]); err != nil || id.Value() == nil {
		return s, err
	}
	all.Lock()
	defer all.Unlock()
	if len(all.known) >= all.limit {
		maps.DeleteFunc(all.known, func(id weak.Pointer[byte], _ session) bool { return id.Value() == nil })
		all.limit = 2*len(all.known) + 64
	}
	all.known[id] = s
	return s, nil
}

// beginMySQL begins the transaction, but only on the expected server.
func (t *Tx) beginMySQL(ctx context.Context) (err error) {
	p := t.pool
	t.conn, err = p.connect(ctx, func(conn *sql.Conn) error {
		s, err := p.sessionOf(ctx, conn)
		if err != nil {
			return err
		} else if !p.expects(s.server) {
			return failure.ErrOtherServer
		}
		t.LockWait = s.lockWait
		t.SQL, err = conn.BeginTx(ctx, p.TxOptions)
		return err
	})
	return err
}
