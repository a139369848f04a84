package postgres

import (
	"slices"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgtype"

	"github.com/postrider/postrider/relay/internal/source/postgres/pgtable"
)

// unconverted makes a transaction exchange text as it is stored, and converts it here. The setting is local to the
// transaction because pgx needs UTF8 for simple queries.
func (d *db) unconverted(stmts []stmt) []stmt {
	// A statement that is prepared reaches the server before the setting does.
	prepared := d.pool.Config().ConnConfig.DefaultQueryExecMode != pgx.QueryExecModeExec
	out := []stmt{{sql: "SELECT set_config('client_encoding', '" + pgtable.Unconverted + "', true)"}}
	for _, s := range stmts {
		if !prepared {
			s.sql = d.charset.Encode(s.sql)
		}
		s.args = slices.Clone(s.args)
		for i, arg := range s.args {
			s.args[i] = encodeArg(d.charset, arg)
		}
		if read := s.read; read != nil {
			s.read = func(rows pgx.Rows) error { return read(decodedRows{rows, d.charset}) }
		}
		out = append(out, s)
	}
	return out
}

func encodeArg(c *pgtable.Charset, arg any) any {
	switch arg := arg.(type) {
	case string:
		return c.Encode(arg)
	case []string:
		texts := slices.Clone(arg)
		for i := range texts {
			texts[i] = c.Encode(texts[i])
		}
		return texts
	case []*string:
		texts := slices.Clone(arg)
		for i, text := range texts {
			if text != nil {
				texts[i] = new(c.Encode(*text))
			}
		}
		return texts
	}
	return arg
}

type decodedRows struct {
	pgx.Rows
	charset *pgtable.Charset
}

// Next replaces the raw values, which Scan reads too. Text is the same in both formats.
func (r decodedRows) Next() bool {
	if !r.Rows.Next() {
		return false
	}
	values := r.RawValues()
	for i, f := range r.FieldDescriptions() {
		if f.Format == pgtype.TextFormatCode || f.DataTypeOID == pgtype.TextOID || f.DataTypeOID == pgtype.VarcharOID {
			values[i] = r.charset.Decode(values[i])
		}
	}
	return true
}
