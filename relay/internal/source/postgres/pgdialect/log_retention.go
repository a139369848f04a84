package pgdialect

import (
	"context"

	"github.com/postrider/postrider/internal/base/diagnosis"
	"github.com/postrider/postrider/relay/internal/source/db"
)

// PatroniEntry is the expression for the ignore_slots entry that protects the relay's slots. It is NULL without Patroni, whose
// sessions every role can see by name.
const PatroniEntry = `(SELECT format('ignore_slots: [{type: logical, plugin: pgoutput, database: %s}]', to_json(current_database()::text))
	WHERE EXISTS (SELECT FROM pg_stat_activity WHERE application_name LIKE 'Patroni%'))`

// PatroniRisk and PatroniFix explain a PatroniEntry, which follows the latter.
const (
	PatroniRisk = "Patroni manages this server, and drops replication slots that it does not know when PostgreSQL restarts"
	PatroniFix  = "with patronictl edit-config, add this beside any other entries: "
)

// patroniSpares asks whether Patroni's copy of its dynamic configuration protects each slot, or the ones to come.
const patroniSpares = `SELECT bool_and(config->'slots'->slot IS NOT NULL OR EXISTS (
		SELECT FROM jsonb_path_query(config, '$.ignore_slots[*]') m WHERE coalesce(m->>'name', slot) = slot AND coalesce(m->>'type', 'logical') = 'logical'
			AND coalesce(m->>'plugin', 'pgoutput') = 'pgoutput' AND coalesce(m->>'database', current_database()) = current_database()))::text
	FROM (SELECT pg_read_file('patroni.dynamic.json', 0, 1048576, true)::jsonb) f(config),
		unnest(coalesce((SELECT array_agg(slot_name::text) ` + ourSlots + ` AND NOT temporary), '{""}')) slot WHERE config IS NOT NULL`

func (postgres) LogRetention(ctx context.Context, query db.Query) (problems diagnosis.List, notes []diagnosis.Text, err error) {
	rows, err := query(ctx, `SELECT current_setting('max_slot_wal_keep_size'), `+PatroniEntry+`,
		has_function_privilege('pg_read_file(text, bigint, bigint, boolean)', 'execute')::text, current_setting('server_version_num')`)
	if err != nil {
		return nil, nil, err
	}
	limit, entry, readable, failoverSlots := rows[0][0].String, rows[0][1].String, rows[0][2].String == "true", rows[0].Int(3) >= 170000
	if limit != "-1" {
		notes = append(notes, diagnosis.Say("max_slot_wal_keep_size is "+limit+": the log position is lost if the relay falls further behind"))
	}
	if entry == "" {
		return nil, notes, nil
	}
	spared := "" // The usual role may not read the file, so it cannot know.
	if readable {
		if rows, err = query(ctx, patroniSpares); err != nil {
			return nil, nil, err
		}
		spared = rows[0][0].String
	}
	switch {
	case spared == "true":
	case failoverSlots:
		notes = append(notes, diagnosis.Say("Patroni manages this server; 4.1 keeps the relay's failover slot, but an older release may drop it at a restart; "+PatroniFix+entry))
	case spared == "false":
		problems = append(problems, &diagnosis.Diagnosis{Reason: PatroniRisk, Fix: diagnosis.Say(PatroniFix + entry)})
	default:
		notes = append(notes, diagnosis.Say(PatroniRisk+"; unless you already have, "+PatroniFix+entry))
	}
	return problems, notes, nil
}
