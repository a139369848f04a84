package pgwal

import (
	"context"
	"fmt"

	"github.com/jackc/pglogrepl"

	"github.com/postrider/postrider/internal/base/diagnosis"
	"github.com/postrider/postrider/outbox"
	"github.com/postrider/postrider/relay/internal/source/cdc"
	"github.com/postrider/postrider/relay/internal/source/db"
	"github.com/postrider/postrider/relay/internal/source/postgres/pgconnect"
	"github.com/postrider/postrider/relay/internal/source/postgres/pgdialect"
	"github.com/postrider/postrider/relay/internal/source/table/sqlstore"
)

// state is everything that can change under a stream without the stream failing.
type state struct {
	origin
	incarnation string // see pgconnect.Incarnation
	flushed     pglogrepl.LSN

	walLevel       string
	user           string // quoted
	canReplicate   bool
	synchronous    bool   // commits wait for a standby
	absentStandbys string // the slots in synchronized_standby_slots that no standby is using
	anyStandby     bool   // synchronous_standby_names has a wildcard

	table       string // quoted
	tableOID    uint32 // 0 if it does not exist
	unlogged    string // the table or a partition
	unpublished string // a foreign partition or an inheritance child

	publicationExists bool
	publicationUsable bool
	otherTable        string // in the publication

	slot               string
	slotExists         bool
	invalidated        bool
	failover           string // "true" or "false"; "" before PostgreSQL 17
	holder             uint32
	confirmed, restart pglogrepl.LSN
}

// stateQuery walks pg_inherits because pg_partition_tree would wait for table locks. It calls no WAL function
// on a server that is not set up for streaming, where Aurora refuses them.
const stateQuery = `WITH RECURSIVE tree(oid) AS (
	SELECT to_regclass($1::text)::oid UNION SELECT inhrelid FROM pg_inherits JOIN tree ON inhparent = tree.oid),
members AS (SELECT c.* FROM pg_class c WHERE c.oid = ANY (ARRAY(SELECT oid FROM tree)))
SELECT ` + pgconnect.Incarnation + `, coalesce(r.oid::text || '.' || p.xmin::text, ''),
	CASE WHEN current_setting('wal_level') = 'logical' OR s.slot_name IS NOT NULL THEN pg_current_wal_flush_lsn()::text ELSE '0/0' END,
	current_setting('wal_level'), quote_ident(u.rolname),
	u.rolsuper OR u.rolreplication OR coalesce(pg_has_role(u.oid, to_regrole('rds_replication')::oid, 'member'), false),
	current_setting('synchronous_standby_names') LIKE '%*%',
	coalesce(t.oid, 0),
	coalesce((SELECT min(format('%s.%I', relnamespace::regnamespace, relname)) FROM members WHERE relkind = 'r' AND relpersistence <> 'p'), ''),
	coalesce((SELECT min(m.oid::regclass::text) FROM members m WHERE m.relkind = 'f' OR m.oid <> t.oid AND NOT m.relispartition), ''),
	p.oid IS NOT NULL,
	coalesce(p.pubinsert AND NOT p.puballtables AND (p.pubviaroot OR t.relkind <> 'p')
		AND to_jsonb(r)->>'prqual' IS NULL AND to_jsonb(r)->>'prattrs' IS NULL, false),
	coalesce((SELECT min(prrelid::regclass::text) FROM pg_publication_rel WHERE prpubid = p.oid AND prrelid IS DISTINCT FROM t.oid), ''),
	s.slot_name IS NOT NULL, coalesce(s.wal_status = 'lost' OR to_jsonb(s)->>'invalidation_reason' IS NOT NULL, false),
	coalesce(s.active_pid, 0), coalesce(s.confirmed_flush_lsn, '0/0')::text, coalesce(s.restart_lsn, '0/0')::text,
	current_setting('synchronous_standby_names') <> '', coalesce(to_jsonb(s)->>'failover', ''), ` + pgdialect.AbsentStandbySlots + `
FROM pg_roles u
LEFT JOIN pg_class t ON t.oid = to_regclass($1::text)
LEFT JOIN pg_publication p ON p.pubname = $2::text
LEFT JOIN pg_publication_rel r ON r.prpubid = p.oid AND r.prrelid = t.oid
LEFT JOIN pg_replication_slots s ON s.slot_name = $3::text AND s.database = current_database()
WHERE u.rolname = session_user`

// state leaves the server unnamed if it can have no position.
func (l *walLog) state(ctx context.Context, slot string) (*state, error) {
	s, err := l.slotState(ctx, slot)
	if err != nil || s.walLevel != "logical" && !s.slotExists {
		return s, err
	}
	s.server, err = l.identify(ctx, s)
	return s, err
}

// slotState is state without the server's name.
func (l *walLog) slotState(ctx context.Context, slot string) (*state, error) {
	table, err := outbox.Postgres.QuoteTable(l.options.Table.Name)
	if err != nil {
		return nil, fmt.Errorf("outbox.table: %w", err)
	}
	return l.readState(ctx, &state{table: table, slot: slot}, &table)
}

// readState fills in s. Without a table, it reads only what does not depend on one.
func (l *walLog) readState(ctx context.Context, s *state, table *string) (*state, error) {
	err := l.query(ctx, stateQuery, []any{table, l.name, s.slot}, &s.incarnation, &s.publication, &s.flushed,
		&s.walLevel, &s.user, &s.canReplicate, &s.anyStandby, &s.tableOID, &s.unlogged, &s.unpublished,
		&s.publicationExists, &s.publicationUsable, &s.otherTable,
		&s.slotExists, &s.invalidated, &s.holder, &s.confirmed, &s.restart, &s.synchronous, &s.failover, &s.absentStandbys)
	if err != nil {
		return nil, explainRevoked(fmt.Errorf("inspect replication slot %s: %w", s.slot, err))
	}
	return s, nil
}

func lost(p position, format string, args ...any) error {
	return fmt.Errorf("%w: %w; events committed after LSN %s may be missing", cdc.ErrPositionLost, fmt.Errorf(format, args...), p.lsn)
}

// checkOrigin verifies that the slot still yields the changes that p belongs to.
func (s *state) checkOrigin(p position) error {
	switch {
	case s.server != p.server && s.server != "":
		return lost(p, "the server was replaced or restored (system and timeline %s, expected %q)", s.server, p.server)
	case !s.slotExists:
		return lost(p, "replication slot %s does not exist", s.slot)
	case s.invalidated:
		return lost(p, "the server invalidated replication slot %s (see max_slot_wal_keep_size)", s.slot)
	case s.flushed < p.lsn:
		return lost(p, "the server's WAL ends at %s, as after a restore", s.flushed)
	case s.tableOID == 0:
		return diagnosis.NotFound.New("table "+s.table, "was renamed or dropped").Wrap(&db.MissingError{}).
			Then(sqlstore.FixRenamed)
	case s.publication != p.publication && s.otherTable != "":
		return lost(p, "%w", &diagnosis.Diagnosis{Lead: ": ",
			Reason: fmt.Sprintf("the slot follows table %[1]s, and %[2]s is now another table or a view. A reset would skip the unpublished events of %[1]s", s.otherTable, s.table),
			Fix:    diagnosis.Say("to publish them, set outbox.table to it, then run ").Run("postrider lanes reset").Say(" and ").Run("postrider run --until-drained")})
	case s.publication != p.publication:
		return lost(p, "table %s was recreated, or publication %s was altered or dropped after the slot was created", s.table, s.slot)
	}
	return nil
}

// checkResume also verifies that the slot has not passed p: the server would start later without saying so.
func (s *state) checkResume(p position) error {
	if err := s.checkOrigin(p); err != nil {
		return err
	}
	if s.confirmed > p.lsn {
		return lost(p, "replication slot %s was recreated or advanced to %s by another client", s.slot, s.confirmed)
	}
	return nil
}

func (l *walLog) Lag(ctx context.Context, at cdc.Position) (cdc.Lag, error) {
	lag := cdc.Lag{Slot: l.name}
	s, err := l.state(ctx, l.name)
	if err != nil {
		return lag, err
	}
	if s.restart != 0 {
		lag.RetainedBytes = max(0, int64(s.flushed-s.restart))
	}
	p, err := parsePosition(at)
	if err != nil {
		return lag, err
	}
	lag.BehindBytes = max(0, int64(s.flushed-p.lsn))
	if s.failover == "true" && s.absentStandbys != "" {
		lag.Obstacle = "the server holds the log back until a standby uses slot " + s.absentStandbys + "; start that standby, or remove the slot from synchronized_standby_slots"
	}
	lag.Promoted = p.server != s.server
	if p, err = l.onTimeline(ctx, s, p); err != nil {
		return lag, err
	}
	if s.holder != 0 { // the leader may have confirmed more since the caller read its position
		err = s.checkOrigin(p)
	} else {
		err = s.checkResume(p)
	}
	if err == nil {
		_, err = l.checkLayout(ctx, s, at.Table)
	}
	return lag, err
}
