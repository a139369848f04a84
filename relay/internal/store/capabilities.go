package store

import (
	"context"
	"strings"

	"github.com/postrider/postrider/internal/base/diagnosis"
	"github.com/postrider/postrider/relay/internal/config"
	"github.com/postrider/postrider/relay/internal/event"
	"github.com/postrider/postrider/relay/internal/source/table/sqlstore"
	"github.com/postrider/postrider/relay/internal/text/credential"
)

// Operation is something that not every outbox stores enough for.
type Operation int

// The operations, in the order of the table in the manual.
const (
	RetryOrDiscard Operation = iota
	Redirect
	History
	ReplayHeader
	SelectByAge
	Schedule
	Restore
	CountBacklog
	Partition
	Tail
	LogPosition
)

type capability struct {
	operation, needs string
	fix              diagnosis.Text
	// One of these decides. byTable is given the table that services write to.
	byConfig func(cfg *config.Config) bool
	byTable  func(cfg *config.Config, table *sqlstore.Admin) bool
}

var capabilities = [...]capability{
	RetryOrDiscard: {operation: "`events retry`, `events discard`", needs: "a status column, a companion table or a parked table",
		fix: diagnosis.Say("create the companion table and restart the relays: ").Run("postrider schema apply").
			Say("\nor restart the relays to retry every event; deleting a row loses its event for good"),
		byTable: func(_ *config.Config, t *sqlstore.Admin) bool { return t.KeepsFailed() }},
	Redirect: {operation: "`events retry --to-topic`", needs: "a topic column, a `last_error` column, a companion table or a parked table",
		fix: diagnosis.Say("correct topic or routes in the configuration, restart the relays, then retry the events"),
		byTable: func(cfg *config.Config, t *sqlstore.Admin) bool {
			return cfg.LogOnly() || t.HasOwnTopic() || t.KeepsDiscarded()
		}},
	History: {operation: "`verify`, `events replay`, showing or archiving sent events", needs: "rows that are kept after sending: not `relay.after_send: delete`",
		fix:      diagnosis.Say("to look for one event in Kafka: ").Run("postrider trace EVENT_ID --topic TOPIC").Say("\nto send events again, insert them again"),
		byConfig: func(cfg *config.Config) bool { return cfg.Relay.AfterSend != "delete" }},
	ReplayHeader: {operation: "`events replay` without `--no-header`", fix: diagnosis.Say("if no inbox was pruned of these events, pass --no-header"),
		needs: "a `created_at` value, and a `headers` column, a companion table or a parked table",
		byTable: func(cfg *config.Config, t *sqlstore.Admin) bool {
			return (cfg.LogOnly() || t.KeepsReplayHeader()) && !credential.Match(cfg.Record.Headers.Deny, event.ReplayHeader)
		}},
	SelectByAge: {operation: "`--since`, `retention.sent`", needs: "a time column", fix: diagnosis.Say("set outbox.columns.created_at, or remove retention.sent"),
		byTable: func(_ *config.Config, t *sqlstore.Admin) bool {
			return t.Columns.CreatedAt+t.Columns.UpdatedAt+t.Columns.SentAt != ""
		}},
	Schedule: {operation: "scheduled events", needs: "a `next_retry_at` column", fix: diagnosis.Say("add a nullable time column and map it as outbox.columns.next_retry_at"),
		byTable: func(_ *config.Config, t *sqlstore.Admin) bool { return t.Columns.NextRetryAt != "" }},
	Restore: {operation: "`archive restore`", needs: "a status column or, unless in log-only mode, a sent time",
		fix: diagnosis.Say("restore into a table with outbox.columns.status and outbox.states.sent, because restored rows would be published again"),
		byTable: func(cfg *config.Config, t *sqlstore.Admin) bool {
			return t.KeepsSent() && (!cfg.LogOnly() || t.Columns.Status != "")
		}},
	CountBacklog: {operation: "counting pending events", needs: "marked or deleted rows; log-only mode counts parked events and reports its lag",
		fix: diagnosis.Say("see the lag with: ").Run("postrider source show"), byConfig: func(cfg *config.Config) bool { return !cfg.LogOnly() }},
	Partition: {operation: "`partitions`", needs: "Postrider's own table on PostgreSQL or MySQL, not in log-only mode",
		fix: diagnosis.Say("use retention.mode: delete or archive"), byConfig: func(cfg *config.Config) bool {
			return cfg.Table().Own && !Dialect(cfg).Traits().Embedded && !cfg.LogOnly()
		}},
	Tail: {operation: "tailing, log-only mode", needs: "a change log: PostgreSQL, MySQL or MariaDB", fix: diagnosis.Say("set relay.source: poll"),
		byConfig: func(cfg *config.Config) bool { return !Dialect(cfg).Traits().Embedded }},
	LogPosition: {operation: "`source`", needs: "a stored log position: log-only mode",
		fix: diagnosis.Say("use the configuration that has relay.source: tail and relay.after_send: leave"), byConfig: (*config.Config).LogOnly},
}

// RuledOut is the part of Outbox.Can that needs no connection.
func (op Operation) RuledOut(cfg *config.Config) error {
	if allows := capabilities[op].byConfig; allows != nil && !allows(cfg) {
		return op.refusal()
	}
	return nil
}

func (op Operation) check(ctx context.Context, cfg *config.Config, o Outbox) error {
	c := capabilities[op]
	if c.byTable == nil {
		return op.RuledOut(cfg)
	}
	table, err := o.Table(ctx)
	if err != nil || c.byTable(cfg, table.SQL()) {
		return err
	}
	return op.refusal()
}

func (op Operation) refusal() error {
	c, plain := capabilities[op], strings.NewReplacer("`", "")
	return diagnosis.Usage.New(plain.Replace(c.operation), "not available; it needs "+plain.Replace(c.needs)).Then(c.fix)
}
