package binlog

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"net/url"
	"strings"

	"github.com/postrider/postrider/outbox"
	"github.com/postrider/postrider/relay/internal/source/cdc"
)

// tableName is in lower case if the server ignores case.
type tableName struct{ schema, table string }

func (l *log) tableName(schema, table string) tableName {
	if l.foldCase {
		return tableName{strings.ToLower(schema), strings.ToLower(table)}
	}
	return tableName{schema, table}
}

func (n tableName) String() string {
	return outbox.MySQL.QuoteIdent(n.schema) + "." + outbox.MySQL.QuoteIdent(n.table)
}

// tableState is cdc.Position.Table. The binlog identifies tables by name alone, so the reader follows the name.
// It is stored in Kafka as a URL query, and unknown keys are ignored.
type tableState struct {
	current tableName // zero while the table is dropped
	vacated tableName // the name that it left; a table that takes this name replaces it
	former  tableName // the table that it replaced

	idle     []string // digests of the prepared XA transactions that hold no events
	accepted []string // GTIDs at which an operator has accepted a gap
}

func (s *tableState) known() bool { return s.current != tableName{} || s.vacated != tableName{} }

func (s *tableState) names() map[string]*tableName {
	return map[string]*tableName{"table": &s.current, "vacated": &s.vacated, "former": &s.former}
}

func (s *tableState) String() string {
	values := url.Values{"xa": s.idle, "accept": s.accepted}
	for key, name := range s.names() {
		if *name != (tableName{}) {
			values[key] = []string{name.schema, name.table}
		}
	}
	return values.Encode()
}

func (s *tableState) parse(text string) error {
	values, err := url.ParseQuery(text)
	for key, name := range s.names() {
		if parts := values[key]; len(parts) == 2 {
			*name = tableName{parts[0], parts[1]}
		}
	}
	s.idle, s.accepted = values["xa"], values["accept"]
	return err
}

// maxIdleXA keeps a position small. Further transactions are looked up in the binlog after a restart.
const maxIdleXA = 256

func xaDigest(xid string) string {
	sum := sha256.Sum256([]byte(xid))
	return hex.EncodeToString(sum[:8])
}

// Accept implements cdc.Log.
func (l *log) Accept(_ context.Context, at cdc.Position, gap *cdc.Gap) (cdc.Position, error) {
	p, err := parsePosition(l.flavor, at)
	p.table.accepted = append(p.table.accepted, gap.At)
	at.Table = p.table.String()
	return at, err
}
