package binlog

import (
	"context"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/postrider/postrider/internal/base/diagnosis"
)

// problems collects everything that is wrong, so that one round of fixes is enough.
type problems struct {
	reasons []string
	fixes   []diagnosis.Text
}

func (p *problems) add(reason string, fixes ...diagnosis.Text) {
	p.reasons, p.fixes = append(p.reasons, reason), append(p.fixes, fixes...)
}

// check verifies settings and privileges. Without durable, rows are not decoded and no position is stored.
func (l *log) check(ctx context.Context, durable bool) error {
	if demoted, err := l.table.Demoted(ctx); err != nil {
		return err
	} else if demoted {
		return errDemoted
	}
	settings, err := l.variables(ctx, `SHOW GLOBAL VARIABLES WHERE Variable_name IN
('log_bin', 'binlog_format', 'binlog_row_image', 'binlog_row_metadata', 'gtid_mode', 'enforce_gtid_consistency')`)
	if err != nil {
		return err
	}
	var p problems
	if durable {
		l.checkSettings(&p, settings)
		l.checkColumns(&p)
	}
	kind := diagnosis.Usage
	if settings["log_bin"] != "ON" {
		p.add("log_bin is OFF", diagnosis.Say("add log_bin and a nonzero server_id to the [mysqld] section of the option file, and restart the server"))
	} else if missing, err := l.checkAccess(ctx, &p); err != nil {
		return err
	} else if missing != "" {
		kind = diagnosis.Permission
		p.add("user "+l.table.Account+" lacks "+missing+" (the binlog holds the changes of every database)", diagnosis.SQL("GRANT "+missing+" ON *.* TO "+l.table.Account+";"))
	}
	if len(p.reasons) == 0 {
		return nil
	}
	return kind.New("binlog", strings.Join(p.reasons, "; ")).Then(diagnosis.Join(p.fixes, "\n"))
}

// Check implements cdc.Log.
func (l *log) Check(ctx context.Context, durable bool) error { return l.check(ctx, durable) }

func (l *log) checkSettings(p *problems, settings map[string]string) {
	set := func(name, value string) string {
		if l.table.MariaDB {
			return fmt.Sprintf("SET GLOBAL %s = '%s'; -- also set it in the option file", name, value)
		}
		return fmt.Sprintf("SET PERSIST %s = '%s';", name, value)
	}
	for _, s := range [][2]string{{"binlog_format", "ROW"}, {"binlog_row_image", "FULL"}, {"binlog_row_metadata", "FULL"}} {
		if name, want := s[0], s[1]; !strings.HasPrefix(settings[name], want) { // MariaDB's FULL_NODUP logs inserts in full
			reason := fmt.Sprintf("%s is %s, but must be %s", name, settings[name], want)
			if settings[name] == "STATEMENT" {
				reason += " (change the replicas first, or they stop)"
			}
			p.add(reason, diagnosis.SQL(set(name, want)))
		}
	}
	if mode := settings["gtid_mode"]; !l.table.MariaDB && mode != "ON" {
		var fixes []diagnosis.Text
		if settings["enforce_gtid_consistency"] == "OFF" {
			fixes = append(fixes, diagnosis.SQL(set("enforce_gtid_consistency", "WARN")+" -- continue only if normal use logs no warnings: ON rejects those statements"))
		}
		fixes = append(fixes, diagnosis.SQL(set("enforce_gtid_consistency", "ON")))
		steps := []string{"OFF_PERMISSIVE", "ON_PERMISSIVE", "ON"} // the server moves one step at a time
		for _, step := range steps[slices.Index(steps, mode)+1:] {
			fix := set("gtid_mode", step)
			if step == "ON_PERMISSIVE" {
				fix += " -- continue only once the replicas have applied all earlier transactions"
			}
			fixes = append(fixes, diagnosis.SQL(fix))
		}
		p.add("gtid_mode is "+mode+", but must be ON (with replicas, complete each step on every server before the next)", fixes...)
	}
}

var decodableType = regexp.MustCompile(`^(enum\(|((tiny|small|medium|big|long|var)?(int|char|binary|text|blob)|json|uuid|decimal|date)(\([\d,]+\))?( unsigned)?$)`)

// extraType matches the further types that column.extraText renders.
var extraType = regexp.MustCompile(`^(datetime|timestamp|year|float|double|decimal)\b`)

func (l *log) checkColumns(p *problems) {
	for name, columnType := range l.table.Types {
		text := slices.Contains(l.table.Mapping.Read, name) && (!l.table.Mapping.IsExtra(name) || !extraType.MatchString(columnType))
		if text && !decodableType.MatchString(columnType) || strings.HasSuffix(columnType, "COMPRESSED*/") {
			p.add(fmt.Sprintf("column %q is %s, which the relay cannot read from the log", name, columnType),
				diagnosis.Say(fmt.Sprintf("change column %q to a plain text, binary or integer type", name)))
		}
	}
}

// checkAccess returns the missing privileges. Trying them, rather than parsing grants, accounts for roles.
func (l *log) checkAccess(ctx context.Context, p *problems) (string, error) {
	// Global privileges are fixed at login, so idle connections would miss a GRANT.
	l.table.DB.SetMaxIdleConns(0)
	l.table.DB.SetMaxIdleConns(2)
	var missing []string
	end, included, err := l.status(ctx)
	switch {
	case denied(err):
		missing = append(missing, "REPLICATION CLIENT")
	case err != nil:
		return "", err
	case !included:
		p.add(fmt.Sprintf("database %q is excluded by binlog_do_db or binlog_ignore_db", l.table.Schema),
			diagnosis.Say("change the filter in the option file to include it, and restart the server; replicas then receive its changes too"))
	}
	switch d, err := l.dumpAt(ctx, end, watchTimeout); {
	case denied(err):
		missing = append(missing, "REPLICATION SLAVE")
	case err != nil:
		return "", err
	default:
		d.close()
	}
	return strings.Join(missing, ", "), nil
}
