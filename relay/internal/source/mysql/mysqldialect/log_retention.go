package mysqldialect

import (
	"context"
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/postrider/postrider/internal/base/diagnosis"
	"github.com/postrider/postrider/relay/internal/source/db"
)

// Below minRetention, an outage over one night can cost the log position.
const minRetention = 24 * time.Hour

func (mysql) LogRetention(ctx context.Context, query db.Query) (problems diagnosis.List, notes []diagnosis.Text, err error) {
	rows, err := query(ctx, "SHOW GLOBAL VARIABLES WHERE Variable_name IN ('basedir', 'binlog_expire_logs_seconds', 'binlog_expire_logs_auto_purge')")
	if err != nil {
		return nil, nil, err
	}
	variables := map[string]string{}
	for _, r := range rows {
		variables[r[0].String] = r[1].String
	}
	if strings.HasPrefix(variables["basedir"], "/rdsdbbin/") {
		problems, notes = rdsRetention(ctx, query)
		return problems, notes, nil
	}
	seconds, _ := strconv.Atoi(variables["binlog_expire_logs_seconds"])
	if seconds == 0 || variables["binlog_expire_logs_auto_purge"] == "OFF" {
		return nil, []diagnosis.Text{diagnosis.Say("the server does not expire its binlog by age; a managed service or a backup job may still purge it, so check binlog_expire_logs_seconds or its equivalent there")}, nil
	}
	problems, notes = judgeRetention("binlog_expire_logs_seconds", time.Duration(seconds)*time.Second,
		"SET GLOBAL binlog_expire_logs_seconds = 604800; -- also set it in the option file, and on the replicas")
	return problems, notes, nil
}

// rdsRetention is for RDS and Aurora, which purge the binlog by a setting of their own.
func rdsRetention(ctx context.Context, query db.Query) (diagnosis.List, []diagnosis.Text) {
	const setting, fix = "binlog retention hours", "CALL mysql.rds_set_configuration('binlog retention hours', 168)"
	const unset = "RDS purges the binlog as soon as it can unless " + setting + " is set"
	rows, err := query(ctx, "SELECT value FROM mysql.rds_configuration WHERE name = '"+setting+"'")
	switch {
	case err != nil || len(rows) == 0:
		return nil, []diagnosis.Text{diagnosis.Say(unset + ", which this user cannot check; to set it: ").SQL(fix)}
	case rows[0].Int(0) == 0:
		return diagnosis.List{{Reason: unset + ", so even a short outage loses the log position", Fix: diagnosis.SQL(fix)}}, nil
	}
	return judgeRetention(setting, time.Duration(rows[0].Int(0))*time.Hour, fix)
}

func judgeRetention(setting string, kept time.Duration, fix string) (diagnosis.List, []diagnosis.Text) {
	evidence := fmt.Sprintf("the binlog is kept for %.4g hours (%s); a longer outage of the relay or Kafka loses the log position", kept.Hours(), setting)
	if kept < minRetention {
		return diagnosis.List{{Reason: evidence, Fix: diagnosis.SQL(fix)}}, nil
	}
	return nil, []diagnosis.Text{diagnosis.Say(evidence)}
}
