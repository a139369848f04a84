package main

import (
	"context"
	"database/sql"
	"slices"

	"github.com/postrider/postrider/internal/base/diagnosis"
	"github.com/postrider/postrider/outbox"
	"github.com/postrider/postrider/relay/internal/config"
	"github.com/postrider/postrider/relay/internal/store"
	"github.com/postrider/postrider/relay/internal/text/advice"
	"github.com/postrider/postrider/schema"
)

// auditPart is the --only value for the audit table, which package schema keeps apart from its numbered migrations.
const auditPart schema.Part = "audit"

const auditTableName = "outbox_audit"

// auditedPlan adds the audit table to a plan. Unless it is asked for by name, its absence is no error,
// so that deployment scripts keep passing on an older schema or without the CREATE privilege.
type auditedPlan struct {
	store.SchemaPlan
	audit  *schema.Layout // nil if the plan creates no outbox
	advise func(diagnosis.Text)

	// defaultPayload is nil unless the type of a new outbox table is left to cli.defaultPayload.
	defaultPayload func(context.Context, *sql.DB) (outbox.ColumnType, error)
}

func (c *cli) auditedPlan(loaded *config.Loaded, d outbox.Dialect, flags layoutFlags, only []schema.Part) (p auditedPlan, err error) {
	p.advise = c.advise
	if !slices.Contains(only, auditPart) {
		p.SchemaPlan, err = c.schemaPlan(loaded, d, flags, only)
	} else if flags != (layoutFlags{}) {
		err = diagnosis.Usage.New("--only audit", "does not create an outbox table").Say("omit --payload and --partitioned")
	}
	if d == outbox.Postgres && flags.payload == "" && p.Standard() && (len(only) == 0 || slices.Contains(only, schema.Outbox)) {
		p.defaultPayload = func(ctx context.Context, db *sql.DB) (outbox.ColumnType, error) {
			return c.defaultPayload(ctx, db, loaded, p.OutboxTable)
		}
	}
	if !slices.Contains(only, schema.Inbox) {
		p.audit = &schema.Layout{OutboxTable: loaded.Table().Name}
	}
	return p, err
}

func (p auditedPlan) Print(ctx context.Context, d outbox.Dialect, only ...schema.Part) (text string, err error) {
	if slices.Contains(only, auditPart) {
		return p.audit.PrintAudit(d)
	}
	if p.defaultPayload != nil {
		if p.Payload, err = p.defaultPayload(ctx, nil); err != nil {
			return "", err
		}
	}
	text, err = p.SchemaPlan.Print(d, only...)
	if err != nil || p.audit == nil {
		return text, err
	}
	audit, err := p.audit.PrintAudit(d)
	return text + "\n" + audit, err
}

func (p auditedPlan) Apply(ctx context.Context, db *sql.DB, d outbox.Dialect, only ...schema.Part) (applied []string, err error) {
	if p.defaultPayload != nil {
		if p.Payload, err = p.defaultPayload(ctx, db); err != nil {
			return nil, err
		}
	}
	required := slices.Contains(only, auditPart)
	if !required {
		if applied, err = p.SchemaPlan.Apply(ctx, db, d, only...); err != nil || p.audit == nil {
			return applied, err
		}
	}
	created, err := p.audit.ApplyAudit(ctx, db, d)
	if created {
		applied = append(applied, auditTableName)
	}
	if err != nil && !required && ctx.Err() == nil {
		p.advise(noAuditTable(err))
		return applied, nil
	}
	return applied, err
}

func (p auditedPlan) Status(ctx context.Context, db *sql.DB, d outbox.Dialect, only ...schema.Part) (schema.State, error) {
	if slices.Contains(only, auditPart) {
		if exists, err := p.audit.HasAudit(ctx, db, d); !exists {
			return schema.State{Missing: []string{auditTableName}}, err
		}
		return schema.State{Missing: []string{}}, nil
	}
	state, err := p.SchemaPlan.Status(ctx, db, d, only...)
	if err == nil && p.audit != nil && state.Complete() {
		if exists, _ := p.audit.HasAudit(ctx, db, d); !exists {
			p.advise(diagnosis.Say("repairs are not audited; to add the optional table, run: ").Run("postrider schema apply --only audit"))
		}
	}
	return state, err
}

// noAuditTable parses the error, because the library gives the GRANT only within a sentence.
func noAuditTable(err error) diagnosis.Text {
	return diagnosis.Say("warning: the optional audit table was not created: ").Then(advice.Parse(printable(err.Error())))
}
