package connect

import (
	"encoding/json"
	"math/big"
	"strconv"
	"strings"
)

// respellMySQL rewrites JSON from MySQL's spelling to that of Debezium's binlog reader.
func respellMySQL(text []byte) string {
	if !json.Valid(text) {
		return string(text)
	}
	b, p := make([]byte, 0, len(text)), parser{rest: string(text)}
	for p.rest != "" {
		switch c := p.rest[0]; {
		case c == '"':
			b = appendQuoted(b, p.string(), false)
		case c == '-' || '0' <= c && c <= '9':
			b = appendMySQLNumber(b, p.take(len(p.rest)-len(strings.TrimLeft(p.rest, "+-.0123456789eE"))))
		case c <= ' ':
			p.take(1)
		default:
			b = append(b, p.take(1)...)
		}
	}
	return string(b)
}

// appendMySQLNumber writes the exact value of a double that Java would print with an exponent.
func appendMySQLNumber(b []byte, token string) []byte {
	f, err := strconv.ParseFloat(token, 64)
	if err != nil || !strings.ContainsAny(token, ".e") || !needsExponent(f) {
		return append(b, token...)
	}
	if !strings.Contains(token, "e") && strings.TrimSuffix(token, ".0") != strconv.FormatFloat(f, 'f', -1, 64) {
		return append(b, token...) // a DECIMAL, since MySQL prints a double in its shortest form
	}
	exact := new(big.Rat).SetFloat64(f)
	return append(b, exact.FloatString(exact.Denom().BitLen()-1)...)
}
