package ops

import (
	"cmp"
	"context"
	"crypto/rand"
	"encoding/json"
	"fmt"
	"os"
	"os/user"
	"time"

	"github.com/postrider/postrider/relay"
	"github.com/postrider/postrider/relay/internal/retention"
	"github.com/postrider/postrider/relay/internal/sqlstore"
)

// Audit describes a repair for the audit table.
type Audit struct {
	Table  string // outbox.table
	Actor  string // defaults to user@host
	Reason string
}

// AuditSelection says which events a repair selected.
type AuditSelection struct {
	Filters  map[string]string `json:"filters"`
	EventIDs []string          `json:"event_ids"` // the first repairBatch
}

func auditSelection(f relay.Filter, first []relay.EventRow) AuditSelection {
	s := AuditSelection{Filters: map[string]string{}, EventIDs: []string{}}
	for name, value := range map[string]string{
		"type": f.Type, "aggregate_type": f.AggregateType, "key": f.Key, "topic": f.Topic, "error": f.Error, "after": string(f.After),
	} {
		if value != "" {
			s.Filters[name] = value
		}
	}
	if f.Since > 0 {
		s.Filters["since"] = f.Since.String()
	}
	for i, state := range f.States {
		if i > 0 {
			s.Filters["status"] += ","
		}
		s.Filters["status"] += string(state)
	}
	for i := range first {
		s.EventIDs = append(s.EventIDs, first[i].ID)
	}
	return s
}

// beginAudit writes the entry before the first change, so that a killed command still leaves one.
// The table is optional: a repair goes ahead if it is missing or not writable by this user.
func (r *repair) beginAudit(ctx context.Context) error {
	selection, err := json.Marshal(r.selection)
	if err != nil {
		return err
	}
	entry := sqlstore.AuditEntry{ID: rand.Text(), Actor: cmp.Or(r.Audit.Actor, localActor()), Action: r.verb,
		Table: r.Audit.Table, Selection: selection, Reason: r.Audit.Reason}
	err = r.sql().AuditLog(r.Audit.Table).Insert(ctx, &entry)
	switch setup := relay.AsSetup(err); {
	case err == nil:
		r.auditID = entry.ID
	case setup == nil:
		return err
	case setup.Kind != relay.SetupNotFound || r.expectsAudit:
		r.warn("this %s is not audited: %v", r.verb, err)
	}
	return nil
}

func (r *repair) endAudit(ctx context.Context, res *Repair, failure error) {
	if res.AuditID = r.auditID; r.auditID == "" {
		return
	}
	outcome := "completed"
	if failure != nil {
		outcome = "stopped"
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), 10*time.Second)
	defer cancel()
	if err := r.sql().AuditLog(r.Audit.Table).Update(ctx, r.auditID, res.Done, outcome); err != nil {
		r.warn("audit entry %s was not completed: %v", r.auditID, err)
	}
}

func localActor() string {
	name := fmt.Sprint("uid ", os.Getuid())
	if u, err := user.Current(); err == nil {
		name = u.Username
	}
	host, _ := os.Hostname()
	return cmp.Or(os.Getenv("SUDO_USER"), name) + "@" + host
}

// AuditEntries returns the latest repairs in the schema of outboxTable, newest first.
func AuditEntries(ctx context.Context, store relay.Admin, outboxTable string, limit int) ([]sqlstore.AuditEntry, error) {
	return store.(retention.Table).SQL().AuditLog(outboxTable).List(ctx, limit)
}
