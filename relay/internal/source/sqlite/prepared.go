package sqlite

import (
	"context"
	"database/sql"
)

// maxPrepared is more than the different statements of one Fetch.
const maxPrepared = 8

// preparing is a scan.DB that keeps its latest queries prepared. An idle relay repeats one long query, and SQLite takes
// far longer to compile it than to run it. Like a scan.Scanner, it is not safe for concurrent use. Closing the database
// frees the statements.
type preparing struct {
	*sql.DB
	statements map[string]*sql.Stmt
}

// QueryContext requires that the rows of the previous query are closed.
func (p *preparing) QueryContext(ctx context.Context, query string, args ...any) (*sql.Rows, error) {
	if p.statements[query] == nil {
		if len(p.statements) == maxPrepared {
			for _, old := range p.statements {
				_ = old.Close()
			}
			clear(p.statements)
		}
		statement, err := p.PrepareContext(ctx, query) //nolint:sqlclosecheck // It is kept for later calls.
		if err != nil {
			return nil, err
		}
		p.statements[query] = statement
	}
	return p.statements[query].QueryContext(ctx, args...)
}
