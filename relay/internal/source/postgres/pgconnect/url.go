package pgconnect

import (
	"errors"
	"io/fs"
	"net/url"
	"regexp"
	"strings"

	"github.com/jackc/pgx/v5"

	"github.com/postrider/postrider/internal/base/diagnosis"
	"github.com/postrider/postrider/internal/base/pgurl"
	"github.com/postrider/postrider/relay/internal/source/db/dburl"
)

// parseURL reads database.url. It drops pgx's errors, which may quote the password.
func parseURL(raw string) (*pgx.ConnConfig, error) {
	text := dburl.Refresh(raw)
	if text != "" && !dburl.IsKeywords(text) { // pgx parses keyword/value strings itself.
		var err error
		if text, _, err = dburl.Normalize(text); err != nil {
			cause, remedy := diagnosis.Split(err)
			return nil, diagnosis.Usage.New("database.url", cause).Then(remedy)
		}
	}
	isURL := strings.HasPrefix(text, "postgres://") || strings.HasPrefix(text, "postgresql://")
	if isURL && !unambiguous(text) {
		return nil, diagnosis.Usage.New("database.url",
			"is not a valid URL: special characters in the user or password must be percent-encoded").
			Say("write % as %25, @ as %40, / as %2F, # as %23, ? as %3F, : as %3A, > as %3E and so on")
	}
	return parseFiles(raw, pgurl.Escape(text))
}

// plainPath matches neither PEM that was pasted in a path's place nor the rest of a mistyped URL, which may be secrets.
var plainPath = regexp.MustCompile(`^(?:[A-Za-z]:)?[\pL\w./\\~][\pL\w./\\~ -]{0,254}$`)

// parseError explains an error of pgx.ParseConfig without its values, except for the path of a CA file.
func parseError(err error) error {
	e := diagnosis.Usage.New("database.url", "is not a valid PostgreSQL connection string").
		Say("use postgres://user:password@host:5432/database?sslmode=verify-full, special characters percent-encoded")
	cause := errors.Unwrap(err)
	if cause == nil || !strings.Contains(err.Error(), "failed to configure TLS") || strings.HasPrefix(cause.Error(), "sslmode") {
		return e
	}
	step, _, _ := strings.Cut(cause.Error(), ":")
	e.Reason = "cannot load its TLS files: " + step
	if file, ok := errors.AsType[*fs.PathError](cause); ok {
		if strings.HasSuffix(step, "CA file") && plainPath.MatchString(file.Path) {
			e.Reason += ": " + file.Path
		}
		e.Reason += ": " + file.Err.Error()
	}
	e.Fix = diagnosis.Say("check that the files in sslrootcert, sslcert and sslkey (or PGSSLROOTCERT, PGSSLCERT and PGSSLKEY) are readable and hold PEM")
	return e
}

// unambiguous reports whether the URL parses, and no part of it looks like the rest of a password with a bare #, ? or /.
func unambiguous(text string) bool {
	u, err := dburl.Parse(text)
	if err != nil || dburl.SplitsPassword(u) || strings.HasSuffix(text, "#") {
		return false
	}
	_, err = url.ParseQuery(u.RawQuery)
	return err == nil
}
