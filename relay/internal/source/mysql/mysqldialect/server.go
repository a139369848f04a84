package mysqldialect

import (
	"context"
	"database/sql"
	"fmt"

	"github.com/postrider/postrider/relay/internal/source/db"
)

// Server identifies the server, or the cluster if several of its nodes can take writes. A copy of a Galera node's disk keeps
// the cluster's id, so galera also gives its name.
func Server(ctx context.Context, pool *sql.DB) (name, galera string, cluster bool, err error) {
	rows, err := db.Select(ctx, pool, func(r *[2]sql.NullString) []any { return []any{&r[0], &r[1]} }, `SHOW GLOBAL VARIABLES
		WHERE Variable_name IN ('server_uuid', 'server_id', 'hostname', 'port', 'datadir', 'group_replication_group_name', 'wsrep_on', 'wsrep_cluster_name')`)
	if err != nil {
		return "", "", false, err
	}
	v := map[string]string{}
	for _, r := range rows {
		v[r[0].String] = r[1].String
	}
	if v["wsrep_on"] == "ON" {
		err := pool.QueryRowContext(ctx, "SHOW GLOBAL STATUS LIKE 'wsrep_cluster_state_uuid'").Scan(new(string), &name)
		return name, v["wsrep_cluster_name"], true, err
	}
	if group := v["group_replication_group_name"]; group != "" {
		return group, "", true, nil
	}
	// MariaDB has no UUID, and a copied data directory keeps MySQL's.
	return fmt.Sprintln(v["server_uuid"], v["server_id"], v["hostname"], v["port"], v["datadir"]), "", false, nil
}
