package credential

import (
	"slices"
	"strings"
	"unicode"
)

// endings are those of the names that are withheld by default, in lowercase and without separators.
var endings = indexByLastLetter(
	"authorization", "cookie", "password", "passwd", "secret", "credential", "credentials", "jwt", "bearer",
	"apikey", "accesskey", "secretkey", "privatekey",
	"authtoken", "accesstoken", "refreshtoken", "sessiontoken", "securitytoken", "apitoken", "bearertoken", "jwttoken",
)

// indexByLastLetter keeps matching cheap: it runs for every header of every event.
func indexByLastLetter(words ...string) (index [32][]string) {
	for _, w := range words {
		index[lastLetter(w)] = append(index[lastLetter(w)], w)
	}
	return index
}

// lastLetter is the same for both cases of an ASCII letter.
func lastLetter(s string) byte { return s[len(s)-1] % 32 }

func isSeparator(r rune) bool { return r == '-' || r == '_' || r == '.' || unicode.IsSpace(r) }

// Unmistakable reports whether a header is withheld even if no deny list has it.
func Unmistakable(name string) bool {
	if name = strings.TrimFunc(name, isSeparator); name == "" {
		return false
	}
	// As an ending, the plural would match accepts-cookies.
	return strings.EqualFold(name, "cookies") || slices.ContainsFunc(endings[lastLetter(name)], func(e string) bool { return endsIn(name, e) })
}

func endsIn(name, ending string) bool {
	for i := len(name) - 1; i >= 0 && ending != ""; i-- {
		if r := rune(name[i]); unicode.ToLower(r) == rune(ending[len(ending)-1]) {
			ending = ending[:len(ending)-1]
		} else if !isSeparator(r) {
			return false
		}
	}
	return ending == ""
}

// Withheld reports whether a row's header stays out of Kafka. deny holds patterns, and allow whole names.
func Withheld(deny, allow []string, name string) bool {
	return (Unmistakable(name) || Match(deny, name)) && !allowed(allow, name)
}

// allowed reports whether allow has the name. Like Match, it ignores case and surrounding spaces.
func allowed(allow []string, name string) bool {
	return slices.ContainsFunc(allow, func(a string) bool { return strings.EqualFold(strings.TrimSpace(a), strings.TrimSpace(name)) })
}
