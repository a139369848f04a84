package pgwal

import (
	"context"
	"encoding/base64"
	"fmt"
	"hash/crc32"
	"net/url"
	"strings"

	"github.com/jackc/pgx/v5"

	"github.com/postrider/postrider/internal/base/diagnosis"
	"github.com/postrider/postrider/relay/internal/source/cdc"
	"github.com/postrider/postrider/relay/internal/source/postgres/pgtable"
)

// layout is the version of the table's name and partitions. The WAL does not show DDL, so a position stores the layout
// that it was read under, and the reader examines whatever has changed since.
type layout struct {
	name string // with its schema
	// version is that of the table's row type, which changes with the name, the schema and owner, but not with
	// columns, privileges or TRUNCATE.
	version, owner string
	partitions     []partition
}

type partition struct {
	oid        uint32
	name       string
	link, file string // digests of how it was attached, and of where its rows are stored
	attachedBy string // the newest of the pg_inherits rows above it, by its inhrelid
	recent     bool   // attached after the oldest change that the slot can still decode
}

const digestChars = 6

func digest(text string) string {
	sum := crc32.NewIEEE()
	_, _ = sum.Write([]byte(text))
	return base64.RawURLEncoding.EncodeToString(sum.Sum(nil))
}

// String is the stored form, a URL query.
func (y *layout) String() string {
	values := url.Values{"table": {y.name}, "version": {y.version}, "owner": {y.owner}}
	var digests strings.Builder
	for _, p := range y.partitions {
		digests.WriteString(p.link + p.file)
	}
	if digests.Len() > 0 {
		values.Set("partitions", digests.String())
	}
	return values.Encode()
}

const (
	rowTypeQuery = `SELECT n.nspname || '.' || c.relname, y.xmin::text, concat(y.typowner, '.' || hashtext(y.typacl::text))
		FROM pg_class c JOIN pg_type y ON y.oid = c.reltype JOIN pg_namespace n ON n.oid = c.relnamespace WHERE c.oid = $1`
	partitionsQuery = `WITH RECURSIVE tree(oid, path, newest, age) AS (
			SELECT $1::oid, '', 0::oid, 2147483647
			UNION ALL SELECT i.inhrelid, concat(t.path, '/', i.inhrelid, '.', i.xmin),
				CASE WHEN age(i.xmin) BETWEEN 0 AND t.age THEN i.inhrelid ELSE t.newest END,
				CASE WHEN age(i.xmin) BETWEEN 0 AND t.age THEN age(i.xmin) ELSE t.age END
			FROM pg_inherits i JOIN tree t ON i.inhparent = t.oid)
		SELECT c.oid, c.oid::regclass::text, t.path, CASE WHEN c.relpersistence = 'p' THEN c.relfilenode::text ELSE '' END, t.newest::text,
			coalesce(t.age <= (SELECT age(catalog_xmin) FROM pg_replication_slots WHERE slot_name = $2), false)
		FROM tree t JOIN pg_class c ON c.oid = t.oid WHERE c.oid <> $1 AND c.relkind = 'r' ORDER BY 1`
)

func (l *walLog) layout(ctx context.Context, table uint32) (*layout, error) {
	y := new(layout)
	err := l.withConn(ctx, func(ctx context.Context, conn *pgx.Conn) error {
		if err := conn.QueryRow(ctx, rowTypeQuery, table).Scan(&y.name, &y.version, &y.owner); err != nil {
			return err
		}
		rows, _ := conn.Query(ctx, partitionsQuery, table, l.name) // ForEachRow returns the error
		var p partition
		_, err := pgx.ForEachRow(rows, []any{&p.oid, &p.name, &p.link, &p.file, &p.attachedBy, &p.recent}, func() error {
			if p.link = digest(p.link); p.file == "" {
				p.file = anyFile
			} else {
				p.file = digest(p.file)
			}
			y.partitions = append(y.partitions, p)
			return nil
		})
		return err
	})
	if err != nil {
		return nil, fmt.Errorf("read the table's partitions: %w", err)
	}
	return y, nil
}

// anyFile stands for the storage of a partition that is unlogged, since SET LOGGED will replace it.
const anyFile = "......"

// checkLayout returns the current layout, or a *cdc.Gap with every way in which events may have bypassed the WAL since
// the stored one. The gap's At is the layout that it was found in.
func (l *walLog) checkLayout(ctx context.Context, s *state, stored string) (string, error) {
	now, err := l.layout(ctx, s.tableOID)
	incomplete := diagnosis.As(s.checkComplete())
	if err != nil || incomplete == nil && now.String() == stored {
		return stored, err
	}
	var reasons []string
	gap := &cdc.Gap{At: now.String()}
	if incomplete != nil { // correcting the table does not bring the missed inserts back
		reasons, gap.Fix = append(reasons, incomplete.Reason), diagnosis.Say("unless that has been corrected: ").Then(incomplete.Fix).String()
	}
	before, _ := url.ParseQuery(stored) // whatever is missing counts as changed
	changedBack := before.Get("table") == now.name && before.Get("owner") == now.owner && before.Get("version") != now.version
	if changedBack {
		reasons = append(reasons, fmt.Sprintf("the name, schema or owner of table %s changed and changed back; "+
			"if another table had its name meanwhile, the events inserted there are not in its log", s.table))
	}
	files := map[string]string{}
	for rest := before.Get("partitions"); len(rest) >= 2*digestChars; rest = rest[2*digestChars:] {
		files[rest[:digestChars]] = rest[digestChars : 2*digestChars]
	}
	var t *pgtable.Table
	for _, p := range now.partitions {
		file, known := files[p.link]
		if file == p.file || file == anyFile || p.file == anyFile || stored == "" && !p.recent {
			continue
		}
		if t == nil {
			if t, _, err = l.inspect(ctx); err != nil {
				return "", err
			}
		}
		if reason, err := l.checkPartition(ctx, t, p, !known); err != nil {
			return "", err
		} else if reason != "" {
			reasons = append(reasons, reason)
		}
	}
	if changedBack && len(reasons) == 1 {
		gap.Fix = diagnosis.Say("if only the owner changed, no event was missed, and it is enough to stop all relays and run: ").Run("postrider source resume").String()
	}
	if gap.Reason = strings.Join(reasons, "; "); gap.Reason != "" {
		return "", gap
	}
	return gap.At, nil
}

// Accept implements cdc.Log. Whatever has changed since the gap was found is checked when reading resumes.
func (l *walLog) Accept(ctx context.Context, at cdc.Position, gap *cdc.Gap) (cdc.Position, error) {
	s, err := l.state(ctx, l.name)
	if err != nil {
		return at, err
	}
	at.Table = gap.At
	return at, s.checkComplete()
}
