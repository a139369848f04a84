package mysql

import (
	"context"
	"crypto/sha256"
	"database/sql"
	"fmt"
	"strings"

	"github.com/postrider/postrider/relay/internal/event"
)

// maxPeers is how many relays may share a table: each has a lock with a number.
const maxPeers = 64

// tableLock is the locks of a table. The server's named locks are exclusive, so relays that may work beside one
// another have one each, with a number. With lanes a second one of the same number says of which group its relay is.
// All of them are looked at and taken under another lock, the guard, so that looking and taking are one step.
type tableLock struct {
	base  string
	claim event.ClaimMode
	group string // claim: lanes

	unlike string // see event.StoreOptions
}

func (s *tableDriver) tableLock() tableLock {
	c := &s.layout().catalog
	sum := sha256.Sum256([]byte(strings.ToLower(c.schema) + "\x00" + strings.ToLower(c.name)))
	l := tableLock{base: fmt.Sprintf("postrider-%x", sum[:12]), claim: s.options.Claim, unlike: s.options.Unlike()}
	if l.claim == event.ClaimLanes {
		sum := sha256.Sum256([]byte(s.options.Peers()))
		l.group = fmt.Sprintf("%x", sum[:4])
	}
	return l
}

// The names fit the 64 characters that a lock's name may have; they are one space for the server.
func (l *tableLock) guard() string  { return l.base + "-guard" }
func (l *tableLock) single() string { return l.base + "-single" }
func (l *tableLock) numbered(kind string, i int) string {
	return fmt.Sprintf("%s-%s-%d", l.base, kind, i)
}

// user is a session that holds one of the locks.
type user struct {
	mode    event.ClaimMode
	session int64
	peer    bool // may work beside this relay
}

// users says who holds which of the table's locks, and the first number that is free for this relay's mode.
func (l *tableLock) users(ctx context.Context, conn *sql.Conn) (users []user, free int, err error) {
	names := []string{l.single()}
	for i := range maxPeers {
		names = append(names, l.numbered("rows", i), l.numbered("lanes", i), l.numbered("group-"+l.group, i))
	}
	held := make([]sql.NullInt64, len(names))
	var elsewhere bool
	into := []any{&elsewhere}
	for i := range names {
		into, names[i] = append(into, &held[i]), "IS_USED_LOCK("+quote(names[i])+")"
	}
	err = conn.QueryRowContext(ctx, "SELECT "+demoted+", "+strings.Join(names, ", ")).Scan(into...)
	if err == nil && elsewhere {
		err = errDemoted
	}
	if err != nil {
		return nil, 0, fmt.Errorf("list the table's lock holders: %w", err)
	}
	note := func(mode event.ClaimMode, at sql.NullInt64, peer bool) {
		if at.Valid {
			users = append(users, user{mode: mode, session: at.Int64, peer: peer})
		}
	}
	note(event.ClaimSingle, held[0], false)
	free = maxPeers
	for i := maxPeers - 1; i >= 0; i-- {
		rows, lanes, group := held[3*i+1], held[3*i+2], held[3*i+3]
		note(event.ClaimRows, rows, l.claim == event.ClaimRows)
		note(event.ClaimLanes, lanes, l.claim == event.ClaimLanes && group == lanes)
		if l.claim == event.ClaimRows && !rows.Valid || l.claim == event.ClaimLanes && !lanes.Valid {
			free = i
		}
	}
	return users, free, nil
}

// try takes the locks of this relay if nobody has the table beside whom it may not work;
// else it says who has it. A user without a session means that another relay is looking at this moment.
func (l *tableLock) try(ctx context.Context, conn *sql.Conn) (held *heldLock, other *user, err error) {
	if got, err := getLock(ctx, conn, l.guard(), 5); err != nil || !got {
		return nil, &user{}, err
	}
	held, other, err = l.guarded(ctx, conn)
	if err != nil {
		return nil, nil, err
	}
	if _, err := conn.ExecContext(ctx, "DO RELEASE_LOCK("+quote(l.guard())+")"); err != nil {
		return nil, nil, fmt.Errorf("release the guard lock: %w", err)
	}
	return held, other, nil
}

func (l *tableLock) guarded(ctx context.Context, conn *sql.Conn) (held *heldLock, other *user, err error) {
	users, free, err := l.users(ctx, conn)
	if err != nil {
		return nil, nil, err
	}
	for i := range users {
		if !users[i].peer {
			return nil, &users[i], nil
		}
	}
	if free == maxPeers && l.claim != event.ClaimSingle {
		return nil, &users[0], nil
	}
	names := []string{l.single()}
	switch l.claim {
	case event.ClaimRows:
		names[0] = l.numbered("rows", free)
	case event.ClaimLanes:
		names = []string{l.numbered("lanes", free), l.numbered("group-"+l.group, free)}
	}
	for i, name := range names {
		got, err := getLock(ctx, conn, name, 0)
		if err == nil && !got { // a relay that goes gives its locks back one by one; half of them would stand in our own way
			err = releaseLocks(ctx, conn, names[:i])
		}
		if err != nil || !got {
			return nil, &user{}, err
		}
	}
	return &heldLock{
		Invalid: "NOT IS_USED_LOCK(" + quote(names[0]) + ") <=> CONNECTION_ID()",
		Unlock:  func(ctx context.Context, s *lockSession) error { return releaseLocks(ctx, s.conn, names) },
	}, nil, nil
}

// releaseLocks leaves the session's other locks, which belong to other outboxes.
func releaseLocks(ctx context.Context, conn *sql.Conn, names []string) error {
	statement := "DO 0"
	for _, name := range names {
		statement += ", RELEASE_LOCK(" + quote(name) + ")"
	}
	_, err := conn.ExecContext(ctx, statement)
	return err
}

func getLock(ctx context.Context, conn *sql.Conn, name string, seconds int) (bool, error) {
	var got sql.NullInt64
	err := conn.QueryRowContext(ctx, "SELECT GET_LOCK(?, ?)", name, seconds).Scan(&got)
	if err != nil {
		return false, fmt.Errorf("lock the table: %w", lockRefused(err))
	}
	return got.Int64 == 1, nil
}

// describe says who a user of the locks is, as far as this database user may see.
func (l *tableLock) describe(ctx context.Context, conn *sql.Conn, u *user) string {
	who := fmt.Sprintf("connection %d", u.session)
	var host, name string
	if conn.QueryRowContext(ctx, "SELECT host FROM information_schema.processlist WHERE id = ?",
		u.session).Scan(&host) == nil {
		who += " from " + host
	}
	who = fmt.Sprintf("claim: %s, %s", u.mode, who)
	if conn.QueryRowContext(ctx, `SELECT attr_value FROM performance_schema.session_account_connect_attrs
WHERE processlist_id = ? AND attr_name = 'program_name'`, u.session).Scan(&name) == nil {
		who = strings.TrimPrefix(name, "postrider ") + ", " + who
	}
	switch {
	case u.peer:
		who += fmt.Sprintf(", one of %d relays (the maximum)", maxPeers)
	case u.mode == l.claim && l.claim == event.ClaimLanes:
		who += ", " + l.unlike
	}
	return who
}
