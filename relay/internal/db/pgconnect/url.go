package pgconnect

import (
	"net/url"
	"strings"

	"github.com/jackc/pgx/v5"

	"github.com/postrider/postrider/relay"
	"github.com/postrider/postrider/relay/internal/db/dburl"
)

// parseURL reads database.url. It drops pgx's errors, which may quote the password.
func parseURL(raw string) (*pgx.ConnConfig, error) {
	text := dburl.Refresh(raw)
	if text != "" && !dburl.IsKeywords(text) { // pgx parses keyword/value strings itself.
		var err error
		if text, _, err = dburl.Normalize(text); err != nil {
			cause, remedy, _ := strings.Cut(err.Error(), "; ")
			return nil, &relay.SetupError{Kind: relay.SetupUsage, Thing: "database.url", Reason: cause, Fix: remedy}
		}
	}
	isURL := strings.HasPrefix(text, "postgres://") || strings.HasPrefix(text, "postgresql://")
	if isURL && !unambiguous(text) {
		return nil, &relay.SetupError{
			Kind: relay.SetupUsage, Thing: "database.url",
			Reason: "is not a valid URL: special characters in the user or password must be percent-encoded",
			Fix:    "write % as %25, @ as %40, / as %2F, # as %23, ? as %3F, : as %3A, > as %3E and so on",
		}
	}
	config, err := parseFiles(raw, text)
	if err != nil {
		fix := "use postgres://user:password@host:5432/database?sslmode=require, special characters percent-encoded"
		if strings.Contains(text, "sslrootcert") || strings.Contains(text, "sslcert") {
			fix = "check that the files in sslrootcert, sslcert and sslkey are readable and hold PEM\nor correct the connection string"
		}
		return nil, &relay.SetupError{
			Kind: relay.SetupUsage, Thing: "database.url",
			Reason: "is not a valid PostgreSQL connection string, or a TLS file in it is unreadable", Fix: fix,
		}
	}
	return config, nil
}

// unambiguous reports whether the URL parses, and no part of it looks like the rest of a password with a bare #, ? or /.
func unambiguous(text string) bool {
	u, err := dburl.Parse(text)
	if err != nil || u.Fragment != "" || u.RawFragment != "" || strings.HasSuffix(text, "#") {
		return false
	}
	if u.User == nil && (strings.Contains(u.Path, "@") || strings.Contains(u.RawQuery, "@")) {
		return false
	}
	_, err = url.ParseQuery(u.RawQuery)
	return err == nil
}
