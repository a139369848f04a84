package failure

import (
	"errors"
	"regexp"
	"strings"

	"github.com/postrider/postrider/internal/base/pgerror"
)

// reduced hides the text of the error that it wraps.
type reduced struct {
	text string
	err  error
}

func (e *reduced) Error() string { return e.text }
func (e *reduced) Unwrap() error { return e.err }

var (
	// These find a driver's text that a handler has copied with %v. Where nothing marks its end, all that follows goes too.
	copiedPostgres = regexp.MustCompile(`(?s)\p{Lu}{4,}: .*\(SQLSTATE[ =](\w{5})\)`)
	copiedMySQL    = regexp.MustCompile(`(?s)\bError \d{4} \([0-9A-Z]{5}\): .*`)
	copiedValue    = regexp.MustCompile(`(?s)\b(pq:|unable to encode|converting driver.Value type) .*`)

	mysqlConstraints = map[string]*regexp.Regexp{
		"1062": regexp.MustCompile(`for key '([^']+)'$`),
		"1451": regexp.MustCompile(", CONSTRAINT `([^`]+)`"),
		"1452": regexp.MustCompile(", CONSTRAINT `([^`]+)`"),
		"3819": regexp.MustCompile(`Check constraint '([^']+)'`),
		"4025": regexp.MustCompile("CONSTRAINT `([^`]+)` failed"),
	}
)

// Reduce replaces the text of each database error in err, which can quote a row, with its code and constraint. What its
// wrappers have added stays, and so does the message about a missing grant.
func Reduce(err error) error {
	if err == nil {
		return nil
	}
	text := err.Error()
	var kept []string
	eachError(err, func(e error) {
		if short := summary(e); short != "" && strings.Contains(text, e.Error()) {
			text, kept = strings.ReplaceAll(text, e.Error(), "\x00"+string(rune('a'+len(kept)))), append(kept, short)
		}
	})
	text = copiedPostgres.ReplaceAllString(text, "SQLSTATE $1")
	text = copiedMySQL.ReplaceAllStringFunc(text, mysqlSummary)
	text = copiedValue.ReplaceAllString(text, "$1 …")
	for i, short := range kept {
		text = strings.ReplaceAll(text, "\x00"+string(rune('a'+i)), short)
	}
	return &reduced{text, err}
}

func eachError(err error, visit func(error)) {
	if joined, ok := err.(interface{ Unwrap() []error }); ok {
		for _, inner := range joined.Unwrap() {
			eachError(inner, visit)
		}
	} else if inner := errors.Unwrap(err); inner != nil {
		eachError(inner, visit)
	} else {
		visit(err)
	}
}

// summary returns "" unless err is a driver's own error.
func summary(err error) string {
	if pg := pgerror.Of(err); pg.Code != "" {
		if postgresCause(pg) == privilege {
			return err.Error()
		}
		return withConstraint("SQLSTATE "+pg.Code, pg.Constraint)
	}
	if at := mysqlMessage.FindStringIndex(err.Error()); at != nil && at[0] == 0 && mysqlCause(err) != unstated {
		return mysqlSummary(err.Error())
	}
	return ""
}

func mysqlSummary(message string) string {
	code, constraint := mysqlMessage.FindStringSubmatch(message)[1], ""
	if mysqlCodes[code] == privilege {
		return message
	}
	if pattern := mysqlConstraints[code]; pattern != nil {
		if match := pattern.FindStringSubmatch(message); match != nil {
			constraint = match[1]
		}
	}
	return withConstraint("MySQL "+code, constraint)
}

func withConstraint(code, constraint string) string {
	if constraint == "" {
		return code
	}
	return code + ", constraint " + constraint
}
