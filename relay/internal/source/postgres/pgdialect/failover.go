package pgdialect

import (
	"cmp"
	"context"
	"slices"
	"strings"

	"github.com/postrider/postrider/internal/base/diagnosis"
	"github.com/postrider/postrider/relay/internal/source/db"
)

// AbsentStandbySlots is the expression for the slots that PostgreSQL's failover slots wait for in vain; it may be empty.
const AbsentStandbySlots = `coalesce((SELECT string_agg(wanted, ', ')
	FROM regexp_split_to_table(translate(current_setting('synchronized_standby_slots', true), ' "', ''), ',') wanted
	WHERE wanted <> '' AND NOT EXISTS (SELECT FROM pg_replication_slots WHERE slot_name = wanted AND active)), '')`

// An ordinary role sees the rows of pg_stat_replication, but not their positions. A standby reports the catalog_xmin of
// the slots that it has copied.
const primaryQuery = `SELECT current_setting('server_version_num'), current_setting('synchronous_standby_names'), current_setting('synchronous_commit'),
	current_setting('synchronized_standby_slots', true), ` + AbsentStandbySlots + `,
	(SELECT string_agg(slot_name, ', ' ORDER BY slot_name) FROM pg_replication_slots WHERE slot_type = 'physical' AND NOT temporary),
	(SELECT count(*) FROM pg_replication_slots WHERE slot_type = 'physical' AND catalog_xmin IS NOT NULL)::text,
	(SELECT count(*) FROM pg_stat_replication r WHERE application_name NOT LIKE 'postrider%'
		AND NOT EXISTS (SELECT FROM pg_replication_slots WHERE active_pid = r.pid AND slot_type = 'logical'))::text,
	(SELECT 'GRANT EXECUTE ON FUNCTION ' || oid::regprocedure || ' TO ' || quote_ident(current_user) FROM pg_proc
		WHERE proname = 'pg_logical_emit_message' AND proargtypes[2] = 'text'::regtype AND NOT has_function_privilege(oid, 'execute') LIMIT 1)`

const ourSlots = `FROM pg_replication_slots s WHERE database = current_database() AND starts_with(slot_name, 'postrider_')`

const standbySettings = "sync_replication_slots = on, hot_standby_feedback = on, primary_slot_name, and dbname in primary_conninfo"

func (p postgres) Failover(ctx context.Context, query db.Query, hosts []db.Standby, position bool) (problems diagnosis.List, notes []diagnosis.Text, err error) {
	rows, err := query(ctx, primaryQuery)
	if err != nil {
		return nil, nil, err
	}
	r := rows[0]
	version, synchronous, commit, awaited, absent, physical := r.Int(0), r[1].String, r[2].String, r[3].String, r[4].String, r[5].String
	if synchronous+physical+awaited == "" && r.Int(7) == 0 && len(hosts) == 0 {
		return nil, nil, nil
	}
	add := func(evidence string, fix diagnosis.Text) {
		problems = append(problems, &diagnosis.Diagnosis{Reason: evidence, Fix: fix})
	}
	if synchronous == "" {
		notes = append(notes, diagnosis.Say(db.Asynchronous+"; to prevent that, set synchronous_standby_names"))
	} else if commit == "off" || commit == "local" {
		add("synchronous_commit is "+commit+", so commits do not wait for the synchronous standby", diagnosis.Say("for the relay and for every service that writes events, set synchronous_commit = on"))
	}
	if grant := r[8].String; synchronous != "" && grant != "" {
		add("this user may not execute pg_logical_emit_message, so the relay cannot wait for the synchronous standby, and can publish events that it lacks", diagnosis.SQL(grant))
	}
	switch {
	case !position:
		return problems, notes, nil
	case version < 170000:
		add("before PostgreSQL 17 a standby has no copy of the replication slot, so a failover loses the log position",
			diagnosis.Say("upgrade to PostgreSQL 17 or later\nor use relay.after_send: mark, which needs no slot\nor, after each failover, stop the relays and run ").Run("postrider source resume"))
		return problems, notes, nil
	case awaited == "":
		add("synchronized_standby_slots is empty, so the relay can read past the standby and lose its position in a failover",
			diagnosis.Say("list the physical slot of each standby that may be promoted: ").
				SQL("ALTER SYSTEM SET synchronized_standby_slots = "+p.Literal(cmp.Or(physical, "SLOT"))+"; SELECT pg_reload_conf()"))
	case absent != "":
		add("synchronized_standby_slots lists "+absent+", which no standby is using, so the relay cannot read the log", diagnosis.Say("start that standby\nor remove the slot from the setting"))
	}
	slots, err := query(ctx, "SELECT slot_name::text, failover::text, synced::text "+ourSlots+" AND NOT temporary ORDER BY 1")
	if err != nil {
		return nil, nil, err
	}
	var copied, inherited []string
	for _, slot := range slots {
		if slot[2].String == "true" { // The flag stays after a promotion.
			inherited = append(inherited, slot[0].String)
		}
		if slot[1].String == "true" {
			copied = append(copied, slot[0].String)
		} else {
			add("slot "+slot[0].String+" is not a failover slot, so standbys do not copy it", diagnosis.Say("run a relay of this version, which converts it"))
		}
	}
	inspected := false
	for _, host := range hosts {
		found, standby, err := inspectStandby(ctx, host, copied)
		if problems, inspected = append(problems, found...), inspected || standby; err != nil {
			return nil, nil, err
		}
	}
	switch {
	case inspected:
	case len(copied) > 0 && r.Int(6) == 0:
		add("no standby reports a copy of slot "+copied[0], diagnosis.Say("on each standby that may be promoted, set "+standbySettings))
	default:
		notes = append(notes, diagnosis.Say("no standby was inspected; each needs "+standbySettings+", which doctor checks if database.url lists its host"))
		for _, slot := range inherited {
			notes = append(notes, diagnosis.Say("this server was promoted, and a former primary that is now its standby still has its own slot "+slot+staleSlotEffect+
				"; unless you already have, run this there: ").SQL(dropStaleSlot(slot)))
		}
	}
	if len(problems) == 0 && inspected {
		notes = append(notes, diagnosis.Say("the log position would survive a failover"))
	}
	return problems, notes, nil
}

const staleSlotEffect = ", which retains WAL and cannot be synchronized"

// dropStaleSlot does nothing on a primary, where the slot holds the log position.
func dropStaleSlot(slot string) string {
	return "SELECT pg_drop_replication_slot(slot_name) FROM pg_replication_slots WHERE slot_name = '" + slot + "' AND NOT synced AND pg_is_in_recovery()"
}

func inspectStandby(ctx context.Context, s db.Standby, slots []string) (problems diagnosis.List, standby bool, err error) {
	rows, err := s.Query(ctx, `SELECT current_setting('sync_replication_slots'), current_setting('hot_standby_feedback'), current_setting('primary_slot_name'),
		(SELECT string_agg(slot_name, ' ') `+ourSlots+` AND synced AND NOT temporary AND invalidation_reason IS NULL),
		(SELECT string_agg(slot_name, ' ') `+ourSlots+` AND NOT synced) WHERE pg_is_in_recovery()`)
	if len(rows) == 0 {
		return nil, false, err
	}
	r := rows[0]
	for i, name := range []string{"sync_replication_slots", "hot_standby_feedback"} {
		if r[i].String != "on" {
			problems = append(problems, &diagnosis.Diagnosis{Reason: name + " is off on standby " + s.Host, Fix: diagnosis.Say("there: ").
				SQL("ALTER SYSTEM SET " + name + " = on; SELECT pg_reload_conf()")})
		}
	}
	if r[2].String == "" {
		problems = append(problems, &diagnosis.Diagnosis{Reason: "primary_slot_name is empty on standby " + s.Host, Fix: diagnosis.Say("create a physical slot on the primary, and name it in that setting")})
	}
	for _, slot := range slots {
		if slices.Contains(strings.Fields(r[4].String), slot) {
			problems = append(problems, &diagnosis.Diagnosis{Reason: "standby " + s.Host + " still has slot " + slot + " from when it was the primary" + staleSlotEffect, Fix: diagnosis.Say("there: ").
				SQL(dropStaleSlot(slot))})
		} else if len(problems) == 0 && !slices.Contains(strings.Fields(r[3].String), slot) {
			problems = append(problems, &diagnosis.Diagnosis{Reason: "standby " + s.Host + " has no usable copy of slot " + slot + " yet",
				Fix: diagnosis.Say("keep a relay running, and check again in a minute\nif it stays so, add dbname to the standby's primary_conninfo, and see its log")})
		}
	}
	return problems, true, nil
}
