package pgconnect

import (
	"strings"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"

	"github.com/postrider/postrider/internal/base/diagnosis"
)

// poolModeParam is the parameter of database.url that overrides the guess whether a session lasts. It is not sent to the server.
const poolModeParam = "pool_mode"

// The values of poolModeParam.
const (
	sessionMode     = "session"
	transactionMode = "transaction"
)

// takePoolMode returns "" if the URL leaves it to the guess.
func takePoolMode(config *pgx.ConnConfig) (string, error) {
	mode := config.RuntimeParams[poolModeParam]
	delete(config.RuntimeParams, poolModeParam)
	if mode != "" && mode != sessionMode && mode != transactionMode {
		return "", diagnosis.Usage.New("database.url", "pool_mode must be session or transaction").
			Say("correct or remove that parameter")
	}
	return mode, nil
}

// withServerCode gives an error of PgBouncer's, which uses one SQLSTATE for all, the code that PostgreSQL has for it.
func withServerCode(pg *pgconn.PgError) *pgconn.PgError {
	translated := *pg
	switch text := pg.Message; {
	case pg.Code != "08P01":
		return pg
	case text == "password authentication failed", text == "SASL authentication failed", text == "no such user":
		translated.Code = "28P01"
	case strings.HasSuffix(text, "authentication failed"), strings.HasSuffix(text, "login rejected"):
		translated.Code = "28000"
	case strings.HasPrefix(text, "no such database"):
		translated.Code = "3D000"
	default:
		return pg
	}
	return &translated
}

// poolerRefusal explains the errors of PgBouncer's that PostgreSQL has no counterpart of. It reports whether it did.
func poolerRefusal(e *diagnosis.Diagnosis, message string) bool {
	_, name, _ := strings.Cut(message, ": ")
	name, _, _ = strings.Cut(name, "=")
	switch {
	case message == "SSL required":
		e.Reason, e.Fix = "the pooler requires TLS", diagnosis.Say("set sslmode=require in database.url")
	case !strings.HasPrefix(message, "unsupported startup parameter"):
		return false
	case name == "search_path":
		e.Reason = "the pooler does not accept a schema in database.url"
		e.Fix = diagnosis.Say("remove currentSchema, schema or search_path from database.url, and set outbox.table: SCHEMA.TABLE\n" +
			"or remove it, and set the role's default: ").SQL("ALTER ROLE USER SET search_path = SCHEMA")
	default:
		e.Reason, e.Fix = "the pooler does not accept the parameter "+name, diagnosis.Say("remove "+name+" from database.url\nor connect directly to PostgreSQL")
	}
	e.Kind = diagnosis.Usage
	return true
}
