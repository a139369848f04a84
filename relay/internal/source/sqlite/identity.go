package sqlite

import (
	"context"
	"fmt"
	"os"
	"path/filepath"

	"github.com/postrider/postrider/relay/internal/source/db/position"
)

// Identity names the table: relays that share an outbox by lanes must be on the same.
func (s *tableDriver) Identity(context.Context) (string, error) {
	path, err := filepath.Abs(s.loc.path)
	if err != nil {
		return "", fmt.Errorf("identify the table: %w", err)
	}
	return fmt.Sprintf("SQLite %s, table %s", path, s.table.Load().table), nil
}

// Server implements db.Backend.
func (s *tableDriver) Server() position.Server { return originServer{s} }

type originServer struct{ s *tableDriver }

// Origin identifies the machine and the file, because Identity already holds the path.
func (o originServer) Origin(ctx context.Context) (position.Origin, error) {
	host, _ := os.Hostname()
	table, err := o.s.Identity(ctx)
	origin := position.Origin{Server: position.Digest(host, table)}
	if file := fileID(o.s.file); file != "" {
		origin.Instance = position.Digest(file, table)
	}
	return origin, err
}

func (originServer) Contradicts(context.Context, position.Origin) (bool, error) { return false, nil }
