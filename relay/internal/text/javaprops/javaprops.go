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

// Parse reads UTF-8 or, failing that, ISO 8859-1. Its error quotes nothing, since the text may hold secrets.
func Parse(text []byte) (map[string]string, error) {
	loader := properties.Loader{Encoding: properties.UTF8, DisableExpansion: true}
	if !utf8.Valid(text) {
		loader.Encoding = properties.ISO_8859_1
	}
	p, err := loader.LoadBytes([]byte(lineEnds.Replace(strings.TrimPrefix(string(text), "\ufeff")) + "\n"))
	if err != nil {
		return nil, errors.New(`is not a Java properties file: a key is missing or a \u escape is invalid`)
	}
	return p.Map(), nil
}
