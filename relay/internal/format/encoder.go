// Package format builds the configured record encoder, for relays and for commands that check their records.
package format

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"time"

	"github.com/postrider/postrider/internal/base/diagnosis"
	"github.com/postrider/postrider/outbox"
	"github.com/postrider/postrider/relay/internal/config"
	"github.com/postrider/postrider/relay/internal/event"
	"github.com/postrider/postrider/relay/internal/format/registry"
	"github.com/postrider/postrider/relay/internal/kafka/cluster"
	"github.com/postrider/postrider/relay/internal/record"
	backend "github.com/postrider/postrider/relay/internal/source/db"
	"github.com/postrider/postrider/relay/internal/source/drivers"
	"github.com/postrider/postrider/relay/internal/source/table/mapping"
)

// New is Load followed by Resolve, for commands that publish nothing: it never registers a schema. The Converter is
// nil unless the record settings need one. warn, which may be nil, hears of problems that stop no event.
func New(ctx context.Context, cfg *config.Config, kafka *cluster.Access, warn func(problem string, remedy diagnosis.Text)) (record.Encoder, *Converter, error) {
	encoder, err := Load(cfg)
	if err != nil {
		return encoder, nil, err
	}
	return resolve(ctx, cfg, kafka, encoder, registry.Options{DryRun: true, Warn: warn})
}

// Resolve applies the settings that depend on the types of the table's columns.
func Resolve(ctx context.Context, cfg *config.Config, kafka *cluster.Access, encoder record.Encoder, log *slog.Logger) (record.Encoder, error) {
	warn := func(problem string, remedy diagnosis.Text) { log.Warn(problem, "hint", remedy) }
	encoder, _, err := resolve(ctx, cfg, kafka, encoder, registry.Options{Warn: warn})
	return encoder, err
}

func resolve(ctx context.Context, cfg *config.Config, kafka *cluster.Access, encoder record.Encoder, o registry.Options) (_ record.Encoder, c *Converter, err error) {
	if encoder.Convert != nil {
		o.LastKey = keyReader{kafka}.last
		if c, err = newConverter(ctx, cfg, kafka.Shared, o); err != nil {
			return encoder, nil, err
		}
		encoder.Convert = c.convert
	}
	encoder, err = ResolveJSON(ctx, cfg, encoder)
	return encoder, c, err
}

// Load reads the schemas and key files. It needs no server.
func Load(cfg *config.Config) (encoder record.Encoder, err error) {
	encoder = cfg.Encoder()
	schemas, err := Catalog(cfg)
	if err != nil {
		return encoder, err
	}
	o, err := Protection(cfg)
	if err != nil {
		return encoder, err
	}
	rules, err := addRules(&encoder, o)
	if prefix := cfg.Outbox.EventIDPrefix; prefix != "" || o.EncryptionKeys != nil {
		encoder.Validate = idCheck{prefix: prefix, keys: o.EncryptionKeys, rules: rules}.validate
	}
	if checkID := encoder.Validate; schemas != nil {
		v := validator{schemas: schemas, keys: o.EncryptionKeys, rules: rules}
		encoder.Validate = func(e *event.Event) *event.Failure {
			if failure := v.validate(e); failure != nil || checkID == nil {
				return failure
			}
			return checkID(e)
		}
	}
	return encoder, err
}

// ResolveJSON applies record.json: auto.
// MySQL prints a JSON column with spaces, whereas Debezium decodes it from the binlog without them.
func ResolveJSON(ctx context.Context, cfg *config.Config, encoder record.Encoder) (record.Encoder, error) {
	url := cfg.StoreURL()
	if cfg.Record.JSON != "auto" || encoder.Profile != record.ProfileDebezium || !strings.HasPrefix(url, "mysql:") {
		return encoder, nil
	}
	if mapping.Computed(cfg.Outbox.Columns.Payload) { // Debezium has no equivalent
		return encoder, nil
	}
	parts, err := outbox.SplitTable(cfg.Outbox.Table)
	if err != nil {
		return encoder, err
	}
	schema, table := sql.NullString{String: parts[0], Valid: len(parts) > 1}, parts[len(parts)-1]
	ctx, cancel := context.WithTimeout(ctx, 30*time.Second)
	defer cancel()
	db, err := drivers.OpenMySQL(ctx, url)
	if err != nil {
		return encoder, err
	}
	defer func() { _ = db.Close() }()
	for column := range strings.SplitSeq(strings.TrimSuffix(cfg.Outbox.Columns.Payload, "?"), "|") {
		err := db.QueryRowContext(ctx, `SELECT data_type = 'json' FROM information_schema.columns
			WHERE table_schema = COALESCE(?, DATABASE()) AND table_name = ? AND column_name = ?`,
			schema, table, column).Scan(&encoder.CompactJSON)
		if err == nil {
			return encoder, nil
		}
		if !errors.Is(err, sql.ErrNoRows) {
			return encoder, fmt.Errorf("read the payload column's type: %w", err)
		}
	}
	return encoder, diagnosis.NotFound.New("table "+cfg.Outbox.Table,
		"does not exist or has no readable payload column").Wrap(&backend.MissingError{}).Say("check outbox.table, outbox.columns.payload and the SELECT privilege")
}
