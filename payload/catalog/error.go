package catalog

import (
	"cmp"
	"errors"
	"fmt"
	"math/big"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/santhosh-tekuri/jsonschema/v6"
	"github.com/santhosh-tekuri/jsonschema/v6/kind"

	"github.com/postrider/postrider/internal/base/jsonpath"
)

// ValidationError reports one reason why a payload was rejected. It holds none of the payload's values.
type ValidationError struct {
	EventType string
	Path      string // such as $.items[2].price; * replaces a key that may be data
	Rule      string // the JSON Schema keyword, or "payload" if the payload is unreadable or exceeds a limit

	detail string
}

func (e *ValidationError) Error() string {
	text := fmt.Sprintf("invalid %s event: %s fails rule %q", e.EventType, e.Path, e.Rule)
	if e.detail != "" {
		text += " (" + e.detail + ")"
	}
	return text
}

// fieldName matches keys that look like field names rather than ids or addresses.
var fieldName = regexp.MustCompile(`^[A-Za-z_]{1,32}[0-9]?$`)

// explain replaces the library's error, which quotes values.
func (v *validator) explain(eventType string, value any, err error) error {
	var failed *jsonschema.ValidationError
	if !errors.As(err, &failed) {
		return &ValidationError{EventType: eventType, Path: "$", Rule: "payload", detail: err.Error()}
	}
	failed = firstCause(failed)
	e := &ValidationError{EventType: eventType, Path: v.path(value, failed.InstanceLocation)}
	if keywords := failed.ErrorKind.KeywordPath(); len(keywords) > 0 {
		e.Rule = keywords[0]
	}
	switch k := failed.ErrorKind.(type) {
	case *kind.Required:
		e.Path += member(k.Missing[0], true)
	case *kind.DependentRequired:
		e.Path += member(k.Missing[0], true)
	case *kind.Dependency:
		e.Path, e.Rule = e.Path+member(k.Missing[0], true), "dependencies"
	case *kind.AdditionalProperties:
		name := slices.Min(k.Properties)
		e.Path += member(name, fieldName.MatchString(name))
	case *kind.PropertyNames: // the library reuses the memory of this error's location
		_, pointer, _ := strings.Cut(failed.SchemaURL, "#")
		e.Path, e.detail = "$"+strings.Repeat(".*", len(failed.InstanceLocation)+1), "schema location #"+pointer
	case *kind.Not:
		e.Rule = "not"
	case *kind.FalseSchema:
		e.Rule, e.detail = "false", "the schema allows no value here"
	case *kind.Format:
		if e.detail = "expected " + k.Want; errors.Is(k.Err, errNotUnique) {
			e.Rule, e.detail = "uniqueItems", ""
		}
	case *kind.Type:
		e.detail = "expected " + strings.Join(k.Want, " or ") + ", got " + k.Got
	case *kind.Minimum:
		e.detail = "expected at least " + decimal(k.Want)
	case *kind.Maximum:
		e.detail = "expected at most " + decimal(k.Want)
	}
	return e
}

func decimal(n *big.Rat) string {
	digits, _ := n.FloatPrec()
	return n.FloatString(digits)
}

// firstCause picks a failed rule by location, because the library reports them in map order.
func firstCause(e *jsonschema.ValidationError) *jsonschema.ValidationError {
	var causes []*jsonschema.ValidationError
	for _, cause := range e.Causes {
		causes = append(causes, firstCause(cause))
	}
	switch e.ErrorKind.(type) {
	case *kind.Schema, *kind.Group, *kind.Reference, *kind.AllOf:
		return slices.MinFunc(causes, func(a, b *jsonschema.ValidationError) int {
			return cmp.Or(slices.Compare(a.InstanceLocation, b.InstanceLocation), cmp.Compare(a.SchemaURL, b.SchemaURL))
		})
	case *kind.AnyOf, *kind.OneOf: // if one alternative has the right type, as in a nullable object, it was meant
		causes = slices.DeleteFunc(causes, func(cause *jsonschema.ValidationError) bool {
			_, wrongType := cause.ErrorKind.(*kind.Type)
			return wrongType && len(cause.InstanceLocation) == len(e.InstanceLocation)
		})
		if len(causes) == 1 {
			return causes[0]
		}
	}
	return e
}

func (v *validator) path(value any, location []string) string {
	path := "$"
	for _, token := range location {
		array, _ := value.([]any)
		if i, err := strconv.Atoi(token); err == nil && i >= 0 && i < len(array) {
			path, value = path+"["+token+"]", array[i]
			continue
		}
		object, _ := value.(map[string]any)
		path, value = path+member(token, v.declared[token]), object[token]
	}
	return path
}

func member(name string, show bool) string {
	if !show {
		return ".*"
	}
	return strings.TrimPrefix(jsonpath.Path{{Name: name}}.String(), "$")
}
