package binlog

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/postrider/postrider/internal/base/diagnosis"
)

// checkWrites fails if a transaction may have written events that the reader cannot take from its row events.
// gtid is that of its commit.
func (r *reader) checkWrites(ctx context.Context, gtid string, t *transaction) error {
	const fix = "make every writer's session use binlog_format = ROW"
	switch {
	case t.statement:
		return r.gap(gtid, diagnosis.Say(fix), "an insert into %s was logged as a statement at %s: the session's binlog_format was not ROW", r.log.table.Quoted, t.gtid)
	case t.effects.former:
		return r.gap(gtid, diagnosis.Say(fmt.Sprintf("if %s is still the outbox, set outbox.table to it and run ", t.table.former)).Run("postrider lanes reset").Say("; then no event is missed"),
			"rows were inserted at %s into %s, which was the outbox table until %s took its place", t.gtid, t.table.former, t.table.current)
	case t.effects.writes == nil || r.scouting:
		return nil
	}
	clear(r.empty)
	writers, err := r.writers.get(ctx, r.log, t.table.current)
	if err != nil {
		return err
	}
	for _, name := range writers {
		if t.effects.writes[tableName{t.table.current.schema, name}] {
			return r.gap(gtid, diagnosis.Say(fix), "a statement on %q, which can insert into %s, was logged without its rows at %s: the session's binlog_format was not ROW",
				name, t.table.current, t.gtid)
		}
	}
	if time.Since(r.warned) > 10*time.Minute {
		r.warned = time.Now()
		r.log.logger.Warn("a session does not use binlog_format = ROW; events that it writes through a trigger, function or view "+
			"that the relay cannot see are not published", "gtid", t.gtid)
	}
	return nil
}

// writers caches the names through which a statement can insert into the outbox table.
type writers struct {
	names []string
	read  time.Time
}

// The server shows a definition only to a user with the TRIGGER or SHOW VIEW privilege, or one for routines.
const definitionsQuery = `SELECT event_object_table, action_statement FROM information_schema.triggers WHERE trigger_schema = ?
UNION ALL SELECT routine_name, routine_definition FROM information_schema.routines WHERE routine_schema = ?
UNION ALL SELECT table_name, CONCAT('INSERT ', view_definition) FROM information_schema.views WHERE table_schema = ? AND is_updatable = 'YES'`

func (w *writers) get(ctx context.Context, l *log, table tableName) ([]string, error) {
	if time.Since(w.read) < time.Minute {
		return w.names, nil
	}
	definitions, err := l.query(ctx, definitionsQuery, table.schema, table.schema, table.schema)
	if err != nil {
		return nil, fmt.Errorf("list triggers, routines and views: %w", err)
	}
	w.names, w.read = []string{strings.ToLower(table.table)}, time.Now()
	for known := 0; known < len(w.names); { // one may call another
		known = len(w.names)
		for _, d := range definitions {
			if name := strings.ToLower(d[0]); !slices.Contains(w.names, name) && w.usedBy(d[1]) {
				w.names = append(w.names, name)
			}
		}
	}
	w.names = w.names[1:] // insertsInto covers the table itself
	return w.names, nil
}

// usedBy reports whether a definition may insert into the outbox table, names[0], or uses another of the names.
func (w *writers) usedBy(definition string) bool {
	inserts := false
	for _, t := range tokenize(strings.ToLower(definition)) {
		inserts = inserts || t == token{text: "insert"} || t == token{text: "replace"}
		if i := slices.Index(w.names, t.text); i > 0 || i == 0 && inserts {
			return true
		}
	}
	return false
}
