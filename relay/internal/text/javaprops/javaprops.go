// Package javaprops reads Java properties files.
package javaprops

import (
	"errors"
	"strings"
	"unicode/utf8"

	"github.com/magiconair/properties"
)

// UnrelatedKeyFix is the remedy for a key that resembles no Kafka client property. The configuration loader
// recognizes it and skips such keys in a properties file, which other programs share.
const UnrelatedKeyFix = "remove it, or check its name in the Java client's documentation"

// The library does not continue a line across CRLF.
var lineEnds = strings.NewReplacer("\r\n", "\n", "\r", "\n")

// NotUTF8 is the reason and remedy for a value that is Garbled.
const NotUTF8 = "is not UTF-8 text; save the file as UTF-8"

// Garbled reports whether a value had bytes that are not UTF-8. The rest of its file may be usable.
func Garbled(value string) bool { return strings.ContainsRune(value, utf8.RuneError) }

// Parse reads UTF-8. Its error quotes nothing, since the text may hold secrets.
func Parse(text []byte) (map[string]string, error) {
	loader := properties.Loader{Encoding: properties.UTF8, DisableExpansion: true}
	p, err := loader.LoadBytes([]byte(lineEnds.Replace(string(text)) + "\n"))
	if err != nil {
		return nil, errors.New(`is not a Java properties file: a key is missing or a \u escape is invalid`)
	}
	return p.Map(), nil
}
