package avrojson

import (
	"encoding/hex"
	"fmt"
	"regexp"
	"strings"
)

// uuidText allows the hyphens to be left out, as Python's and Go's parsers do.
var uuidText = regexp.MustCompile(`^(?:[[:xdigit:]]{8}(?:-[[:xdigit:]]{4}){3}-[[:xdigit:]]{12}|[[:xdigit:]]{32})$`)

const uuidDigits = 32

func (n *node) isUUIDString() bool { return n.logical == "uuid" && n.kind == "string" }

func (e *encoder) appendUUID(b []byte, n *node, text []byte) ([]byte, fit) {
	valid := uuidText.Match(text)
	switch {
	case !valid && !e.inDefault:
		return b, unfit
	case n.kind == "fixed":
		raw, _ := hex.DecodeString(strings.ReplaceAll(string(text), "-", "")) // The pattern has checked it.
		return append(b, raw...), respelled
	case !e.document.IsKey:
		text = withHyphens(text)
	}
	if (!valid || len(text) == uuidDigits) && !e.inTrial && e.InvalidUUID == "" {
		e.InvalidUUID = place(e.path)
	}
	return appendBytes(b, text), exact
}

// withHyphens gives a UUID the form of RFC 4122, which Avro requires. It returns any other text as it is.
func withHyphens(text []byte) []byte {
	if len(text) != uuidDigits || !uuidText.Match(text) {
		return text
	}
	return fmt.Appendf(nil, "%s-%s-%s-%s-%s", text[:8], text[8:12], text[12:16], text[16:20], text[20:])
}
