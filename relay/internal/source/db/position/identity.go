package position

import (
	"regexp"
	"strings"
)

// incarnation matches the parts of an identity that an upgrade or a restore changes.
var incarnation = regexp.MustCompile(`^PostgreSQL -?\d+, |, made [^,]*$`)

// UnknownSystem takes the place of a PostgreSQL system identifier that cannot be read. Earlier releases take it for an upgrade's.
const UnknownSystem = "0"

// LacksSystem reports whether an identity has UnknownSystem.
func LacksSystem(identity string) bool {
	return strings.HasPrefix(identity, "PostgreSQL "+UnknownSystem+", ")
}

// SameTable reports whether two identities are equal in all that both of their users could read. Privileges decide
// whether an identity has PostgreSQL's system identifier, or the time at which a MySQL schema was made.
func SameTable(a, b string) bool {
	partial := func(identity string) bool { return LacksSystem(identity) || !incarnation.MatchString(identity) }
	return a == b || (partial(a) || partial(b)) && SameNames(a, b)
}

// Names returns the part of an identity that SameNames compares.
func Names(identity string) string { return incarnation.ReplaceAllString(identity, "") }

// SameNames reports whether two identities have the same database and table name.
func SameNames(a, b string) bool {
	return Names(a) == Names(b)
}

// SameDatabase reports whether two identities differ at most in the table's name.
func SameDatabase(a, b string) bool {
	a, _, _ = strings.Cut(a, ", table ")
	b, _, _ = strings.Cut(b, ", table ")
	return SameNames(a, b)
}
