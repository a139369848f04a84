package table

import (
	"context"
	"fmt"

	"github.com/postrider/postrider/internal/base/diagnosis"
	"github.com/postrider/postrider/outbox"
)

// checkCompanionCreatable predicts, without creating anything, whether a relay could create the companion and use it.
func (s *Store) checkCompanionCreatable(ctx context.Context) error {
	if s.sql.Traits().HidesTables {
		read := "SELECT * FROM " + s.companion
		for _, statement := range []string{read, "INSERT INTO " + s.companion + " " + read, "UPDATE " + s.companion + " SET attempts = 0", "DELETE FROM " + s.companion} {
			// Whether or not it exists, a relay could not use it.
			if denied := diagnosis.As(s.checkPrivilege(ctx, companionPrivileges, s.companion, statement)); denied != nil {
				denied.Fix = diagnosis.Say("unless it exists, ").Then(createCompanion).Then(denied.Fix)
				return denied
			}
		}
	}
	if may, err := s.mayCreateCompanion(ctx); may || err != nil {
		return err
	}
	return diagnosis.Permission.New("table "+s.companion,
		fmt.Sprintf("is needed for retries, but is missing, and user %s may not create it", s.User)).
		Then(createCompanion.SQL(fmt.Sprintf("GRANT %s ON %s TO %s", companionPrivileges, s.companion, s.User)))
}

func (s *Store) mayCreateCompanion(ctx context.Context) (may bool, err error) {
	switch s.Engine {
	case outbox.SQLite:
		return true, nil
	case outbox.Postgres:
		_, may, err = s.scalar(ctx, "SELECT 1 WHERE has_schema_privilege("+s.sql.Literal(splitName(s.companion)[0])+", 'CREATE')")
		return may, err
	}
	// Preparing a statement checks its privileges, also those that come from roles and wildcards.
	_, err = s.db.Write(ctx, "SET @postrider_create = "+s.sql.Literal(CompanionDDL(s.Engine, s.Table)),
		"PREPARE postrider_create FROM @postrider_create", "DEALLOCATE PREPARE postrider_create")
	return !s.db.Denied(err), nil
}
