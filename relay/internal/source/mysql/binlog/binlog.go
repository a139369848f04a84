// Package binlog reads outbox inserts from the binary log of MySQL or MariaDB.
package binlog

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"regexp"
	"strings"
	"sync/atomic"

	gomysql "github.com/go-mysql-org/go-mysql/mysql"

	"github.com/postrider/postrider/relay/internal/event"
	"github.com/postrider/postrider/relay/internal/source/cdc"
	"github.com/postrider/postrider/relay/internal/source/db"
	"github.com/postrider/postrider/relay/internal/source/mysql"
	"github.com/postrider/postrider/relay/internal/source/table/sqlstore"
)

type log struct {
	table    *sqlstore.LogTable
	name     tableName // as configured
	config   event.Table
	logger   *slog.Logger
	flavor   string
	foldCase bool // lower_case_table_names
	insert   *regexp.Regexp
	semiSync atomic.Bool
	// holdBytes limits the rows held until their commit. A larger transaction is read a second time.
	holdBytes int
}

// Open connects and inspects the table. Watch, Init and Log.Open each check the settings that they need.
func Open(ctx context.Context, o cdc.Options) (cdc.Log, error) {
	t, err := mysql.OpenLogTable(ctx, o.URL, o.Table)
	if err != nil {
		return nil, err
	}
	l := &log{table: t, config: o.Table, flavor: gomysql.MySQLFlavor, insert: insertPattern(t.Schema, t.Name), holdBytes: 16 << 20}
	l.logger = cmp.Or(o.Logger, slog.New(slog.DiscardHandler))
	if t.MariaDB {
		l.flavor = gomysql.MariaDBFlavor
	}
	if err := t.DB.QueryRowContext(ctx, "SELECT @@lower_case_table_names <> 0").Scan(&l.foldCase); err != nil {
		_ = l.Close()
		return nil, fmt.Errorf("read server settings: %w", err)
	}
	l.name = l.tableName(t.Schema, t.Name)
	return l, nil
}

// Drop has nothing to release: the server expires its binlog regardless of readers.
func (l *log) Drop(context.Context) error { return nil }

func (l *log) Close() error { return l.table.DB.Close() }

func (l *log) sameName(a, b string) bool { return a == b || l.foldCase && strings.EqualFold(a, b) }

// query returns a small result as text. The columns of SHOW statements vary by version.
func (l *log) query(ctx context.Context, query string, args ...any) ([][]string, error) {
	var result [][]string
	err := db.ReadRows(ctx, l.table.DB, query, func(values [][]byte) error {
		row := make([]string, len(values))
		for i, v := range values {
			row[i] = string(v)
		}
		result = append(result, row)
		return nil
	}, args...)
	return result, err
}

// variables runs SHOW VARIABLES or SHOW STATUS.
func (l *log) variables(ctx context.Context, query string) (map[string]string, error) {
	rows, err := l.query(ctx, query)
	if err != nil {
		return nil, fmt.Errorf("read server variables: %w", err)
	}
	values := map[string]string{}
	for _, row := range rows {
		values[strings.ToLower(row[0])] = row[1]
	}
	return values, nil
}
