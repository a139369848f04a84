package cloudevents

import (
	"errors"
	"mime"
	"net/url"
	"strings"
	"time"
	"unicode"
	"unicode/utf8"
)

// Attribute returns the name of the attribute that a Kafka header carries, if any.
func Attribute(header string) (name string, ok bool) {
	if len(header) < 3 || !strings.EqualFold(header[:3], "ce_") {
		return "", false
	}
	return strings.ToLower(header[3:]), true
}

// Reserved reports whether only the relay may set an attribute.
func Reserved(name string) bool {
	return name == "specversion" || name == "id" || name == "type" || name == "datacontenttype" || name == "data"
}

// IsText reports whether a value can be a string attribute.
func IsText(value string) bool {
	return utf8.ValidString(value) && !strings.ContainsFunc(value, unicode.IsControl) && strings.TrimSpace(value) != ""
}

// Check rejects an attribute that would make the whole event unreadable. Its errors never quote the value.
func Check(name, value string) error {
	if name == "" || strings.Trim(name, "abcdefghijklmnopqrstuvwxyz0123456789") != "" {
		return errors.New("is not a CloudEvents attribute: only letters and digits may follow ce_")
	}
	if !IsText(value) {
		return errors.New("is blank, is not UTF-8 or contains control characters")
	}
	switch name {
	case "source", "dataschema":
		u, err := url.Parse(value)
		if err != nil || strings.ContainsAny(value, " \"<>\\^`{|}") {
			return errors.New("is not a URI reference")
		}
		if name == "dataschema" && !u.IsAbs() {
			return errors.New("is not an absolute URI")
		}
	case "time":
		if _, err := time.Parse(time.RFC3339, value); err != nil {
			return errors.New("is not an RFC 3339 time")
		}
	case "datacontenttype":
		if _, _, err := mime.ParseMediaType(value); err != nil {
			return errors.New("is not a media type")
		}
	}
	return nil
}
