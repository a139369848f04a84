package postgres

import (
	"context"
	"errors"
	"fmt"
	"hash/fnv"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/postrider/postrider/relay/internal/event"
	"github.com/postrider/postrider/relay/internal/source/db/locksession"
)

// retryEvery is how often a relay that waits looks at the table's locks.
const retryEvery = time.Second

// lockTimeout bounds a statement of the session that has the lock.
const lockTimeout = 10 * time.Second

// tableLock names the advisory locks of a table, pairs of numbers. The first is the table's. The second is 0 for
// the guard, which makes looking and taking one step; else it is the same for relays that may work beside one
// another, and its low bits tell their claim mode.
type tableLock struct {
	table, peers uint32
	shared       bool // peers take it in shared mode
	database     uint32
	unlike       string // see event.StoreOptions
	replaced     string // see catalog
}

// lockModes are the low bits of a lock's second number.
var lockModes = []event.ClaimMode{"", event.ClaimSingle, event.ClaimRows, event.ClaimLanes}

func (s *tableDriver) tableLock() tableLock {
	c := s.layout.catalog
	l := tableLock{table: hash32(fmt.Sprintf("postrider\x00%d", c.oid)), database: c.database, unlike: s.options.Unlike(), replaced: c.replaced()}
	peers := s.options.Peers()
	l.shared = peers != ""
	l.peers = hash32(peers) &^ 3
	for i, mode := range lockModes {
		if mode == s.options.Claim {
			l.peers |= uint32(i)
		}
	}
	return l
}

func hash32(text string) uint32 {
	h := fnv.New32a()
	_, _ = h.Write([]byte(text))
	return h.Sum32()
}

// lockedByOthers is the condition for locks of relays beside whom this one may not work; $1 the table, $2 the
// peers, $3 the database.
const lockedByOthers = `l.locktype = 'advisory' AND l.objsubid = 2 AND l.granted AND l.database = $3 AND l.classid = $1 AND l.objid <> 0
	AND (l.objid <> $2 OR NOT $4::bool)`

// errReplaced is why a store has to be opened anew: what it knows of its table is another's.
var errReplaced = errors.New("the table was replaced by another with the same name")

// try takes the lock if nobody has the table beside whom this relay may not work. The server goes through both
// statements without waiting for the relay, so the guard is held for a moment, whatever becomes of the relay.
func (l *tableLock) try(ctx context.Context, conn session) (*heldLock, error) {
	take, unlock := "pg_try_advisory_lock", "pg_advisory_unlock"
	if l.shared {
		take, unlock = take+"_shared", unlock+"_shared"
	}
	ctx, cancel := context.WithTimeout(ctx, lockTimeout+grace)
	defer cancel()
	var batch pgx.Batch
	batch.Queue("SELECT pg_advisory_xact_lock($1, 0)", int32(l.table))
	batch.Queue(fmt.Sprintf("SELECT %[1]s, CASE WHEN %[1]s OR EXISTS (SELECT FROM pg_locks l WHERE %[2]s) THEN false ELSE %[3]s($5, $6) END", l.replaced, lockedByOthers, take),
		l.table, l.peers, l.database, l.shared, int32(l.table), int32(l.peers))
	results := conn.SendBatch(ctx, &batch)
	defer func() { _ = results.Close() }()
	if _, err := results.Exec(); err != nil {
		return nil, fmt.Errorf("acquire the table's guard lock: %w", err)
	}
	var replaced, got bool
	if err := results.QueryRow().Scan(&replaced, &got); err != nil {
		return nil, fmt.Errorf("acquire the table's advisory lock: %w", err)
	}
	if replaced {
		return nil, errReplaced
	}
	if err := results.Close(); err != nil || !got {
		return nil, err
	}
	return &heldLock{Invalid: l.replaced, Unlock: func(ctx context.Context, conn session) error {
		return conn.QueryRow(ctx, "SELECT "+unlock+"($1, $2)", int32(l.table), int32(l.peers)).Scan(new(bool))
	}}, nil
}

// holder says who has the table and how, for people.
func (l *tableLock) holder(ctx context.Context, conn session) string {
	var who, since string
	var pid, others int
	var peers uint32
	ctx, cancel := context.WithTimeout(ctx, lockTimeout+grace)
	defer cancel()
	err := conn.QueryRow(ctx, fmt.Sprintf(`SELECT coalesce(nullif(a.application_name, ''), 'a session'), l.pid, l.objid,
			coalesce(', since ' || to_char(a.backend_start AT TIME ZONE 'UTC', 'YYYY-MM-DD HH24:MI:SS') || ' UTC', ''), (count(*) OVER () - 1)::int4
		FROM pg_locks l LEFT JOIN pg_stat_activity a ON a.pid = l.pid
		WHERE %s ORDER BY a.backend_start LIMIT 1`, lockedByOthers), l.table, l.peers, l.database, l.shared).Scan(&who, &pid, &peers, &since, &others)
	if err != nil {
		return "another relay"
	}
	text := fmt.Sprintf("%s, claim: %s, server process %d%s", who, lockModes[peers&3], pid, since)
	if peers&3 == l.peers&3 && l.shared {
		text += ", " + l.unlike
	}
	if others > 0 {
		text += fmt.Sprintf(", and %d more", others)
	}
	return text
}

// Acquire implements event.Store. The lock belongs to a session outside the pool; a waiting relay asks each second
// rather than waiting in the server, where the wait would keep a snapshot open and vacuum away.
func (s *tableDriver) Acquire(ctx context.Context, standby func(holder string)) (<-chan struct{}, error) {
	l, locks := s.tableLock(), s.lockSession(ctx)
	tick := time.NewTicker(retryEvery)
	defer tick.Stop()
	for first := true; ; first = false {
		var holder string
		held, err := locks.Try(ctx, func(ctx context.Context, conn session) (*heldLock, error) {
			if s.lockless {
				return &heldLock{Invalid: l.replaced, Unlock: func(context.Context, session) error { return nil }}, nil
			}
			held, err := l.try(ctx, conn)
			if first && held == nil && err == nil {
				holder = l.holder(ctx, conn)
			}
			return held, err
		})
		if held != nil {
			return s.owner.Hold(locks, held, func(ctx context.Context, lost *heldLock) *heldLock { return l.retake(ctx, locks, lost) }), nil
		}
		if err != nil {
			locks.Close()
			return nil, fmt.Errorf("wait for the table: %w", err)
		}
		if first {
			standby(holder)
		}
		select {
		case <-ctx.Done():
		case <-tick.C:
		}
	}
}

// retake takes the lock again after its session has ended. It returns nil where that ends the ownership: somebody who
// was waiting may have had the table meanwhile and done anything. Relays that share a table only ask whether others
// are there now, since what keeps them from one another's work is not the lock.
func (l *tableLock) retake(ctx context.Context, locks *locksession.Session[session], lost *heldLock) *heldLock {
	tick := time.NewTicker(retryEvery)
	defer tick.Stop()
	for l.shared && !lost.Invalidated() && ctx.Err() == nil {
		if held, err := locks.Try(ctx, l.try); err == nil || errors.Is(err, errReplaced) {
			return held
		}
		select {
		case <-ctx.Done():
		case <-tick.C:
		}
	}
	return nil
}
