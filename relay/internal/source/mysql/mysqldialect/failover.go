package mysqldialect

import (
	"cmp"
	"context"
	"fmt"
	"strconv"
	"time"

	"github.com/postrider/postrider/internal/base/diagnosis"
	"github.com/postrider/postrider/relay/internal/source/db"
)

// Failover reads each setting under the name that the server has for it.
func (mysql) Failover(ctx context.Context, query db.Query, hosts []db.Standby, position bool) (problems diagnosis.List, notes []diagnosis.Text, err error) {
	values, names := map[string]string{}, map[string]string{}
	for _, show := range []string{"VARIABLES", "STATUS"} {
		rows, err := query(ctx, "SHOW GLOBAL "+show+" WHERE Variable_name LIKE 'rpl_semi_sync_master%' OR Variable_name LIKE 'rpl_semi_sync_source%'")
		if err != nil {
			return nil, nil, err
		}
		for _, r := range rows {
			key := r[0].String[len("rpl_semi_sync_master_"):]
			values[key], names[key] = r[1].String, r[0].String
		}
	}
	switch timeout, _ := strconv.ParseUint(values["timeout"], 10, 64); {
	case values["enabled"] != "ON" && len(hosts) == 0 && !hasReplicas(ctx, query):
		return nil, nil, nil
	case values["enabled"] != "ON":
		notes = append(notes, diagnosis.Say(db.Asynchronous+"; to prevent that, use semi-synchronous replication"))
	case values["status"] != "ON":
		problems = append(problems, &diagnosis.Diagnosis{Reason: "semi-synchronous replication has fallen back to asynchronous (" + names["status"] + " is OFF)",
			Fix: diagnosis.Say("reconnect the replica\nto keep commits waiting instead, raise " + names["timeout"])})
	case timeout < uint64(time.Hour.Milliseconds()):
		notes = append(notes, diagnosis.Say(fmt.Sprintf("%s is %d: after that many milliseconds without a replica, replication is asynchronous", names["timeout"], timeout)))
	}
	if values["enabled"] == "ON" && values["wait_point"] == "AFTER_COMMIT" {
		problems = append(problems, &diagnosis.Diagnosis{Reason: names["wait_point"] + " is AFTER_COMMIT, so events are published before a replica has them",
			Fix: diagnosis.SQL("SET GLOBAL " + names["wait_point"] + " = AFTER_SYNC; -- also set it in the option file, and on the replicas")})
	}
	if !position {
		return problems, notes, nil
	}
	for _, host := range hosts {
		wrong, err := host.Query(ctx, `SHOW GLOBAL VARIABLES WHERE Variable_name IN ('log_bin', 'log_slave_updates', 'log_replica_updates', 'gtid_mode') AND Value <> 'ON'
			OR Variable_name = 'binlog_format' AND Value <> 'ROW' OR Variable_name IN ('binlog_row_image', 'binlog_row_metadata') AND Value NOT LIKE 'FULL%'`)
		if err != nil {
			return nil, nil, err
		}
		for _, r := range wrong {
			want := cmp.Or(map[string]string{"binlog_format": "ROW", "binlog_row_image": "FULL", "binlog_row_metadata": "FULL"}[r[0].String], "ON")
			problems = append(problems, &diagnosis.Diagnosis{Reason: fmt.Sprintf("%s is %s on %s, so the relay cannot resume there", r[0].String, r[1].String, host.Host),
				Fix: diagnosis.Say(fmt.Sprintf("set %s = %s in its option file, and restart it", r[0].String, want))})
		}
	}
	if len(hosts) == 0 {
		notes = append(notes, diagnosis.Say("no replica was inspected; each needs the primary's binlog settings and log_replica_updates (log_slave_updates), which doctor checks if database.url lists its host"))
	} else if len(problems) == 0 && values["enabled"] == "ON" {
		notes = append(notes, diagnosis.Say("the log position would survive a failover"))
	}
	return problems, notes, nil
}

// hasReplicas is false if the user may not list them. Binlog readers such as the relay do not register.
func hasReplicas(ctx context.Context, query db.Query) bool {
	rows, err := query(ctx, "SHOW REPLICAS")
	if err != nil {
		rows, _ = query(ctx, "SHOW SLAVE HOSTS")
	}
	return len(rows) > 0
}
