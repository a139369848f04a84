package access

import (
	"encoding/base64"
	"regexp"
	"strings"
)

const (
	// word is a part of a name: lower, UPPER or CamelCase with a number, or an abbreviation such as k8s.
	word  = `(?:(?:[a-z]+|[A-Z]+|[a-z]*(?:[A-Z][a-z]{2,})+)\d{0,4}|[a-z\d]{1,4}|[A-Z\d]{1,4})`
	words = word + `(?:[-_.@+']` + word + `)*`
	email = `[\w.+'-]+@(?:[A-Za-z\d-]+\.)+(?:[a-z]{2,}|[A-Z]{2,})`
	// revocation is what people write in the place of a token that they have removed.
	revocation = `(?i:revoked|removed|deleted|disabled|expired|redacted)`
)

var (
	validSecret = regexp.MustCompile(`^[!-~]{16,512}$`)
	plainName   = regexp.MustCompile(`^` + words + `$`)
	// revokedNote is a comment that says so, or that holds the token itself.
	revokedNote = regexp.MustCompile(`\s#(?:.*` + revocation + `|\s*[\w+/=-]{20,}\s*$)`)
)

// notSecrets are shapes that a generated token or a passphrase does not have.
var notSecrets = []struct {
	shape *regexp.Regexp
	what  string
}{
	{regexp.MustCompile(`:$|^<?` + email + `>?(?:[,;=]*|#` + words + `)$|^\W*` + revocation + `[\W_]+\d{4}-\d\d-\d\d\W*$`), "a name without a token"},
	{regexp.MustCompile(`\$\{[A-Za-z_][\w.]*(?::[^}]*)?\}|^(?:[$#]\{.*\}|\{\{.*\}\}|\$\(.*\)|(?:\$|\$env:)` + words + `|%\w+%)$`), "an unexpanded variable"},
	{regexp.MustCompile(`^(?:[A-Z]+(?:_[A-Z]+)+|[<\[(_@]+` + words + `[>\])_@]+|[\W_xX]+)$`), "a placeholder"},
	{regexp.MustCompile(`^(?:[a-z]+:/|[.~])?(?:/+[a-z][a-z._-]*){2,}/?$`), "a path or URL"},
}

// notSecret says what a line holds if its token is plainly none, and otherwise returns "". Anybody could guess such
// a token.
func notSecret(line, name, secret string) string {
	for _, n := range notSecrets {
		if n.shape.MatchString(secret) {
			return n.what
		}
	}
	before, assigned := strings.CutSuffix(secret, "=")
	if plainName.MatchString(before) && (assigned && !paddedBase64(secret) || name == "" && revokedNote.MatchString(line)) {
		return "a name without a token"
	}
	return ""
}

func paddedBase64(s string) bool {
	_, err := base64.StdEncoding.Strict().DecodeString(s)
	_, urlErr := base64.URLEncoding.Strict().DecodeString(s)
	return err == nil || urlErr == nil && s != strings.ToLower(s) && s != strings.ToUpper(s)
}
